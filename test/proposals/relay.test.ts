/**
 * A recovery finishes the write of a slow owner, with real votes only: PROPOSAL 28a, 33a and 33b.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { InstanceId, ReplicaId } from "../../protocol/types.ts";
import { copyMemoryDisk } from "../support/storage-copy.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { codeOf, formed, type MemoryCluster, set, until } from "../support/virtual-cluster.ts";

/**
 * Datacenter 1 writes `k`. Its PreAccept reaches only 2, whose reply is lost. `relayedTo` collects
 * the receivers of relays.
 */
async function stalledWrite(cluster: MemoryCluster, value: string) {
  const ids: InstanceId[] = [];
  const relayedTo: ReplicaId[] = [];
  cluster.intercept(({ from, to, request }) => {
    if (request.kind !== "preAccept") return "deliver";
    ids.push(request.id);
    if (request.id !== ids[0]) return "deliver";
    if (from === 1) return to === 2 ? "replyLost" : "lost";
    relayedTo.push(to);
    return "deliver";
  });
  const outcome = codeOf(cluster.propose(1, set("k", value)));
  await virtualClock.sleep(20);
  return { id: ids[0] ?? assert.fail("nothing was proposed"), relayedTo, outcome };
}

test("a Recover does not overtake its relay in a voter's store", async (t) => {
  const cluster = await formed(t, { datacenters: 5 });
  const slow = new Set<number>();
  for (const voter of [3, 4, 5]) {
    await cluster.process(voter).stop();
    await cluster.start(voter, {
      store: (store) => ({
        ...store,
        async transact(step, options) {
          if (slow.delete(voter)) await virtualClock.sleep(10);
          return store.transact(step, options);
        },
      }),
    });
  }
  await virtualClock.sleep(1_000);
  const { id, outcome } = await stalledWrite(cluster, "x");
  // The relay's transaction is delayed, as by a cache miss.
  cluster.intercept(({ to, request }) => {
    if (request.kind === "preAccept") slow.add(to);
    return "deliver";
  });
  assert.notEqual((await cluster.replica(2).recover(id, 5_000)).value, "nop");
  assert.equal(await outcome, "none");
});

for (const [what, bytes, ageMs, receivers] of [
  ["is sent to the voters other than the owner", 250_000, 50_000, [3]],
  ["is not sent for a large payload", 270_000, 0, []],
  ["is not sent once no client can be waiting", 1, 61_000, []],
] as const) {
  test(`the relay ${what}`, async (t) => {
    let passedMs = 0;
    const cluster = await formed(t, { wallMs: () => virtualClock.wallMs() + passedMs });
    const { id, relayedTo } = await stalledWrite(cluster, "x".repeat(bytes));
    passedMs = ageMs;
    await cluster.replica(2).recover(id, 5_000);
    assert.deepEqual(relayedTo, receivers);
  });
}

test("replicas agree although the owner's store has lost its vote", async (t) => {
  const cluster = await formed(t);
  await virtualClock.sleep(1_000);
  const older = copyMemoryDisk(cluster.datacenter(1).disk);
  cluster.isolate(3);
  const { id } = await stalledWrite(cluster, "x");
  await cluster.process(1).kill();

  // Only 2 could detect the rollback. 3 verifies the store instead, and commits y with 1.
  cluster.datacenter(1).disk = older;
  cluster.heal();
  cluster.isolate(2);
  await cluster.start(1);
  await virtualClock.sleep(2_500);
  await cluster.propose(3, set("k", "y"));
  await cluster.process(1).kill();

  // 2 decides x before it learns y, which 3 has executed.
  cluster.intercept(({ from, request }) =>
    (from === 3 && request.kind !== "sync") || request.kind === "downloadInstances"
      ? "lost"
      : "deliver",
  );
  cluster.heal();
  await until(
    "2 has recovered x",
    async () => (await cluster.replica(2).instance(id))?.phase === "committed",
  );
  cluster.intercept(null);
  await virtualClock.sleep(3_000);
  assert.equal(await cluster.read(2, "k"), await cluster.read(3, "k"));
});
