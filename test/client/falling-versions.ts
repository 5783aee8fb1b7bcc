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

export async function serve(t: TestContext, cluster: MemoryCluster, clock = virtualClock) {
  const { replica, store } = cluster.process(1);
  const { app, url } = await virtualServer(t, {
    replica,
    store,
    clock,
    limits: cluster.limits,
    formats: cluster.formats,
  });
  return { app, client: virtualClient(t, { endpoints: [url] }) };
}

/**
 * A cluster that purges tombstones. Only its wall clock skips the hours, so no lease expires
 * meanwhile.
 */
export async function purging(t: TestContext) {
  let skewMs = 0;
  const wallMs = () => virtualClock.wallMs() + skewMs;
  const cluster = await formed(t, {
    datacenters: 1,
    wallMs,
    limits: { bucketsEveryMs: 300, purgeEveryMs: 300, countCheckMs: 300, purgeDayHours: 4 },
  });
  await cluster
    .replica(1)
    .upgradeFormat({ timeoutMs: 10_000, check: async () => {}, enablePurging: true });
  const { client } = await serve(t, cluster, { ...virtualClock, wallMs });
  async function untilPurged(key: string): Promise<void> {
    const version = async () => (await cluster.replica(1).read(key as Key, "local", 1_000)).version;
    assert.notEqual(await version(), 0, `${key} has a tombstone`);
    for (let hours = 0; (await version()) !== 0; hours++) {
      assert.ok(hours < 100, `the tombstone of ${key} is purged`);
      skewMs += hourMs;
      await virtualClock.sleep(1_500);
    }
  }
  return { client, untilPurged };
}

export async function restored(t: TestContext, backup: Buffer) {
  const cluster = await createMemoryCluster({ datacenters: 1 });
  t.after(() => cluster.stop());
  await restoreInto(cluster, { name: "the backup", read: () => Readable.from([backup]) });
  await cluster.begin();
  return { cluster, ...(await serve(t, cluster)) };
}
