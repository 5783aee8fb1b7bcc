/** The count of a long lease in Redis and in PostgreSQL: spec/LEASES.md step 26. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { until } from "../support/wait.ts";
import { openDatacenters } from "./datacenters.ts";
import * as postgres from "./postgres.ts";
import * as redis from "./redis.ts";

const ttlMs = 7 * 24 * 3_600_000;

for (const [name, { startDatabase }] of Object.entries({ Redis: redis, PostgreSQL: postgres }))
  test(`a new process continues the count that ${name} has, and deletes it with the lease`, async (t) => {
    const { cluster, datacenters } = await openDatacenters(
      t,
      [async () => {}],
      Date.now,
      startDatabase,
    );
    const [{ client, database, store }] = datacenters;
    cluster.limits.leaseCheckpointMs = 100;
    await cluster.begin();
    const startMs = performance.now();
    await client.put("k", "v", { ttlMs });
    const { lease } = await client.get("k");
    const storedMs = async () =>
      (await store.read("counts", [lease.slice(-2)]))[0]?.counts[0].countedMs ?? null;
    await until("a count is stored", async () => (await storedMs()) > 1_000);
    await cluster.process(1).stop();
    const beforeMs = await storedMs();

    // Every tick now looks like a pause, so the new process counts nothing itself.
    cluster.limits.leaseAbsenceMs = 0;
    const reopened = await database.open();
    const { replica, stop } = await cluster.start(1, { store: () => reopened });
    try {
      const countedMs = async () => ttlMs - (await replica.lease(lease)).leftMs;
      await until("it has the count", async () => (await countedMs()) >= beforeMs);
      assert.ok((await countedMs()) <= performance.now() - startMs);
      await replica.endLease({ lease, timeoutMs: 30_000 });
      await until("the count is deleted", async () => (await storedMs()) === null);
    } finally {
      await stop();
      await reopened.close();
    }
  });
