/**
 * Semaphores and ordered locks where the versions of their keys fall: after a purge of tombstones,
 * and after a restore (L7 and L8).
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed } from "../support/virtual-cluster.ts";
import { purging, restored, serve } from "./falling-versions.ts";
import { hold, queued } from "./holding.ts";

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
