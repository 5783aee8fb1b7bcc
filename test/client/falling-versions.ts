/** Clusters in virtual time whose versions can fall: by a purge of tombstones, or by a restore. */
import assert from "node:assert/strict";
import { Readable } from "node:stream";
import type { TestContext } from "node:test";
import type { Key } from "../../protocol/types.ts";
import { virtualClient } from "../support/clients.ts";
import { restoreInto } from "../support/restore.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { createMemoryCluster, formed, type MemoryCluster } from "../support/virtual-cluster.ts";
import { virtualServer } from "../support/virtual-servers.ts";

const hourMs = 3_600_000;

export async function serve(t: TestContext, cluster: MemoryCluster, clock = virtualClock, at = 1) {
  const { replica, store } = cluster.process(at);
  const { app, url } = await virtualServer(t, {
    replica,
    store,
    clock,
    limits: cluster.limits,
    formats: cluster.formats,
  });
  return { app, url, client: virtualClient(t, { endpoints: [url] }) };
}

/**
 * A cluster that purges tombstones. Only its wall clock skips the hours, so no lease expires
 * meanwhile. Datacenter 1 is the only voter, and datacenter 2 an edge member.
 */
export async function purging(t: TestContext, { hasLearner = false } = {}) {
  let skewMs = 0;
  const wallMs = () => virtualClock.wallMs() + skewMs;
  const cluster = await formed(t, {
    datacenters: hasLearner ? 2 : 1,
    voters: 1,
    wallMs,
    limits: {
      bucketsEveryMs: 300,
      purgeEveryMs: 300,
      countCheckMs: 300,
      purgeDayHours: 4,
      ...(hasLearner && { backlogMax: 3 }),
    },
  });
  if (hasLearner) {
    await cluster.join(2);
    await cluster
      .replica(1)
      .changeMembers(
        (now) => ({ ...now, members: now.members.map((one) => ({ ...one, voter: one.id === 1 })) }),
        5_000,
      );
  }
  await cluster
    .replica(1)
    .upgradeFormat({ timeoutMs: 10_000, check: async () => {}, enablePurging: true });
  const serveAt = (at: number) => serve(t, cluster, { ...virtualClock, wallMs }, at);
  const { app, url, client } = await serveAt(1);
  async function untilPurged(key: string): Promise<void> {
    const version = async () => (await cluster.replica(1).read(key as Key, "local", 1_000)).version;
    assert.notEqual(await version(), 0, `${key} has a tombstone`);
    for (let hours = 0; (await version()) !== 0; hours++) {
      assert.ok(hours < 100, `the tombstone of ${key} is purged`);
      skewMs += hourMs;
      await virtualClock.sleep(1_500);
    }
  }
  /** Restarts the stopped learner. It fetches nothing that it has missed until `catchUp`. */
  async function laggingLearner() {
    let catchUp = () => {};
    const held = new Promise<void>((resolve) => {
      catchUp = resolve;
    });
    await cluster.start(2, {
      peers: (peers) => ({
        ...peers,
        async request(to, request, options) {
          if (request.kind === "downloadInstances") await held;
          return peers.request(to, request, options);
        },
      }),
    });
    await virtualClock.sleep(700);
    return { ...(await serveAt(2)), catchUp };
  }
  return { cluster, app, url, client, untilPurged, laggingLearner };
}

export async function restored(t: TestContext, backup: Buffer, options = {}) {
  const cluster = await createMemoryCluster({ datacenters: 1 });
  t.after(() => cluster.stop());
  await restoreInto(cluster, { name: "the backup", read: () => Readable.from([backup]) }, options);
  await cluster.begin();
  return { cluster, ...(await serve(t, cluster)) };
}
