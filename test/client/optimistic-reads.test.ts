/** An optimistic read is local if it finds a value, and otherwise linearizable (PROPOSAL 61a). */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { virtualClient } from "../support/clients.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { set } from "../support/virtual-cluster.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

const ROUND_TRIP_MS = 100;
const OPTIMISTIC = { read: "optimistic" };

/** Every datacenter has the key `old`. Datacenter 3 is partitioned, and lacks the key `new`. */
async function partitioned(t, endpoints: number[]) {
  const { cluster, urlOf } = await virtualDatacenters(t);
  const client = virtualClient(t, { endpoints: endpoints.map(urlOf) });
  await client.put("old", "first owner");
  cluster.isolate(3);
  await cluster.propose(1, set("new", "second owner"));
  return client;
}

test("with one of three regions stopped, a miss takes one round trip to the quorum", async (t) => {
  const { cluster, urlOf } = await virtualDatacenters(t);
  const client = virtualClient(t, { endpoints: [urlOf(1)] });
  await client.get("connect");
  cluster.intercept(() => ROUND_TRIP_MS);
  await cluster.process(3).kill();
  // Before and after the stopped region is suspected.
  for (const downMs of [0, 10_000]) {
    await virtualClock.sleep(downMs);
    const startMs = virtualClock.monotonicMs();
    assert.equal(await client.getReservation("free"), null);
    const tookMs = virtualClock.monotonicMs() - startMs;
    assert.equal(Math.floor(tookMs / ROUND_TRIP_MS), 1, `${tookMs} ms`);
  }
});

for (const [when, waitMs] of [
  ["before a datacenter notices that it has no quorum", 0],
  ["once a datacenter knows that it has no quorum", 10_000],
])
  describe(when, () => {
    test("it serves a key that it has", async (t) => {
      const client = await partitioned(t, [3]);
      await virtualClock.sleep(waitMs);
      assert.equal((await client.get("old", OPTIMISTIC)).value, "first owner");
    });

    test("getReservation fails instead of calling a taken name free", async (t) => {
      const client = await partitioned(t, [3]);
      await virtualClock.sleep(waitMs);
      await assert.rejects(client.getReservation("new"), {
        name: "NothingHappened",
        code: "noQuorum",
      });
    });

    test("a miss fails over to a datacenter that has a quorum", async (t) => {
      const client = await partitioned(t, [3, 1]);
      await virtualClock.sleep(waitMs);
      assert.equal(await client.getReservation("new"), "second owner");
    });
  });

test("a miss without a quorum ends at the call's timeout", async (t) => {
  const client = await partitioned(t, [3]);
  const startMs = virtualClock.monotonicMs();
  await assert.rejects(client.get("new", { ...OPTIMISTIC, timeoutMs: 2_000 }), {
    name: "NothingHappened",
  });
  assert.ok(virtualClock.monotonicMs() - startMs <= 2_500);
});
