/**
 * Semaphores and ordered locks where the versions of their keys fall: after a purge of tombstones,
 * and after a restore (L7 and L8).
 */
import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { type TestContext, test } from "node:test";
import type { Key } from "../../protocol/types.ts";
import { virtualClient } from "../support/clients.ts";
import { restoreInto } from "../support/restore.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { createMemoryCluster, formed, type MemoryCluster } from "../support/virtual-cluster.ts";
import { virtualServer } from "../support/virtual-servers.ts";
import { hold, queued } from "./holding.ts";

const hourMs = 3_600_000;

async function serve(t: TestContext, cluster: MemoryCluster, clock = virtualClock) {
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
async function purging(t: TestContext) {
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

async function restored(t: TestContext, backup: Buffer) {
  const cluster = await createMemoryCluster({ datacenters: 1 });
  t.after(() => cluster.stop());
  await restoreInto(cluster, { name: "the backup", read: () => Readable.from([backup]) });
  await cluster.begin();
  return serve(t, cluster);
}

for (const limit of [1, 2]) {
  const options = { ordered: true, limit };

  test(`with the limit ${limit}, the queue keeps its order and tokens grow when the tombstones of the tail and the name are purged`, async (t) => {
    const { client, untilPurged } = await purging(t);
    for (let i = 0; i < 3; i++) await client.lock("job", options, () => {});
    const holders = await Promise.all(
      Array.from({ length: limit }, () => hold(client, "job", options)),
    );
    const first = hold(client, "job", { ...options, owner: "a" });
    await queued(client, "job", ["a"]);
    // The tail has the lease of the latest waiter, so it is deleted when this one leaves.
    await assert.rejects(hold(client, "job", { ...options, waitMs: 1_000 }), { code: "held" });
    await queued(client, "job", ["a"]);
    await untilPurged("job/.lock/tail");
    const second = hold(client, "job", { ...options, owner: "b" });
    await queued(client, "job", ["a", "b"]);
    assert.ok(holders.every((held) => held.isValid()));
    await holders[0]?.release();
    const a = await first;
    await queued(client, "job", ["b"]);
    await a.release();
    const b = await second;
    for (const held of [...holders, b]) await held.release();
    await untilPurged("job");
    const next = await hold(client, "job", options);
    assert.ok(
      holders.every(({ token }) => token < a.token) && a.token < b.token && b.token < next.token,
    );
  });

  test(`with the limit ${limit}, holders and waiters in a backup count for a full TTL, and later tokens are higher`, async (t) => {
    const ttlMs = 20_000;
    const old = await serve(t, await formed(t, { datacenters: 1 }));
    const holders = await Promise.all(
      Array.from({ length: limit }, () => hold(old.client, "job", { ...options, ttlMs })),
    );
    const waiter = hold(old.client, "job", { ...options, ttlMs, owner: "old" });
    await queued(old.client, "job", ["old"]);
    const backup = (await old.app.inject("/v1/backup")).rawPayload;
    await holders[0]?.release();
    const { token } = await waiter;
    await old.client.close();

    const startMs = virtualClock.monotonicMs();
    const { client } = await restored(t, backup);
    assert.equal((await client.lockStatus("job")).holders.length, limit);
    await assert.rejects(hold(client, "job", { limit, waitMs: 0 }), { code: "held" });
    const first = hold(client, "job", { ...options, owner: "a" });
    await queued(client, "job", ["old", "a"]);
    // A lock, which must clear the marker of the backup or of the first waiter.
    const second = hold(client, "job", { ordered: true, owner: "b" });
    await queued(client, "job", ["old", "a", "b"]);
    const a = await first;
    assert.ok(virtualClock.monotonicMs() - startMs >= ttlMs);
    await queued(client, "job", ["b"]);
    await a.release();
    const b = await second;
    assert.ok(token < a.token && a.token < b.token);
    await b.release();
    assert.equal(await client.count({ read: "linearizable" }), 0);
  });
}
