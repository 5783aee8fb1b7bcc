/**
 * 503 means that nothing was proposed, 504 that the outcome is unknown (spec/ERRORS.md). Both
 * arrive within the timeout.
 */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { StoreInDoubt } from "../../proposals/ports.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { defaultLimits } from "../../protocol/limits.ts";
import type { InstanceId, Key } from "../../protocol/types.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { codeOf, createMemoryCluster, formed, set, until } from "../support/virtual-cluster.ts";

/** `ms` is virtual time, so it is exact. */
async function timed<T>(
  run: () => Promise<T>,
): Promise<{ readonly result: T; readonly ms: number }> {
  const startMs = virtualClock.monotonicMs();
  const result = await run();
  return { result, ms: virtualClock.monotonicMs() - startMs };
}

describe("a store that becomes unreachable", () => {
  test("before anything was tried: nothing was proposed", async (t) => {
    const cluster = await formed(t);
    await cluster.process(1).stop();
    let isBroken = false;
    await cluster.start(1, {
      store: (store) => ({
        ...store,
        transact: (step) =>
          isBroken ? Promise.reject(new StoreInDoubt("went away")) : store.transact(step),
      }),
    });
    await until("datacenter 1 serves", () => cluster.replica(1).report().problems.length === 0);
    isBroken = true;
    assert.equal(await codeOf(cluster.propose(1, set("a", "1"), 1_000)), "notReady");
  });

  test("while the pre-accept is made durable: the outcome is unknown, and the instance is named", async (t) => {
    const cluster = await formed(t);
    cluster.datacenter(1).hooks = {};
    await cluster.propose(1, set("a", "0"));
    await cluster.process(1).stop();
    let calls = -1;
    await cluster.start(1, {
      store: (store) => ({
        ...store,
        transact: async (step) => {
          const result = await store.transact(step);
          if (result?.kind === "submitted" && calls >= 0 && calls++ === 0)
            throw new StoreInDoubt("went away");
          return result;
        },
      }),
    });
    await until("datacenter 1 serves", () => cluster.replica(1).report().problems.length === 0);
    calls = 0;
    const error = await cluster.propose(1, set("a", "1"), 1_000).then(
      () => null,
      (thrown: unknown) => thrown,
    );
    assert.ok(error instanceof EpoxyError);
    assert.equal(error.code, "outcomeUnknown");
    assert.match(String(error.details["instance"]), /^1\.\d+$/);
  });

  test("and does not respond at all: 504 or 503 within the timeout, for reads 503", async (t) => {
    const cluster = await formed(t);
    const datacenter = cluster.datacenter(1);
    datacenter.hooks = { latency: () => virtualClock.sleep(4_000) };
    const proposed = await timed(() => codeOf(cluster.propose(1, set("a", "1"), 500)));
    assert.ok(["outcomeUnknown", "notReady"].includes(proposed.result), proposed.result);
    assert.ok(proposed.ms <= 500, `${proposed.ms} ms`);
    // After its timeout, a linearizable read probes the store for 200 ms to choose its error.
    const read = await timed(() => codeOf(cluster.read(1, "a", 500)));
    assert.equal(read.result === "noQuorum" || read.result === "notReady", true, read.result);
    assert.ok(read.ms <= 500 + 200, `${read.ms} ms`);
    for (const mode of ["local", "optimistic"] as const) {
      const near = await timed(() => codeOf(cluster.replica(1).read("a" as Key, mode, 500)));
      assert.deepEqual([near.result, near.ms <= 500], ["notReady", true]);
    }
    datacenter.hooks = {};
  });
});

describe("a lost quorum", () => {
  test("a write in flight gets 504 within its timeout; once the loss is known, writes and reads get 503 at once", async (t) => {
    const cluster = await formed(t);
    for (const other of [2, 3]) cluster.isolate(other);
    const write = await timed(() => codeOf(cluster.propose(1, set("a", "1"), 1_000)));
    assert.deepEqual([write.result, write.ms], ["outcomeUnknown", 1_000]);
    const slow = await timed(() => codeOf(cluster.read(1, "a", 10_000)));
    assert.equal(slow.result, "noQuorum");
    assert.ok(slow.ms <= defaultLimits.quorumLostMs, `a read noticed after ${slow.ms} ms`);
    const refused = await timed(() => codeOf(cluster.propose(1, set("a", "2"), 10_000)));
    assert.deepEqual([refused.result, refused.ms], ["noQuorum", 0]);
    const read = await timed(() => codeOf(cluster.read(1, "a", 10_000)));
    assert.deepEqual([read.result, read.ms], ["noQuorum", 0]);
    assert.equal(await cluster.local(1, "a"), null);
    cluster.heal();
    await until(
      "writes go on",
      async () => (await codeOf(cluster.propose(1, set("a", "3"), 5_000))) === "none",
    );
  });

  test("peers that have lost their stores count as lost", async (t) => {
    const cluster = await formed(t);
    for (const other of [2, 3]) cluster.datacenter(other).hooks = { outcome: () => "unreachable" };
    await until(
      "the loss is known",
      () => !cluster.replica(1).report().quorum,
      defaultLimits.quorumLostMs + 2_000,
    );
    const refused = await timed(() => codeOf(cluster.propose(1, set("a", "2"), 10_000)));
    assert.deepEqual([refused.result, refused.ms], ["noQuorum", 0]);
    for (const other of [2, 3]) cluster.datacenter(other).hooks = {};
    await until("they are back", () => cluster.replica(1).report().quorum);
    await cluster.propose(1, set("a", "3"));
  });

  test("peers whose voting is suspended count as lost", async (t) => {
    const cluster = await formed(t);
    for (const other of [2, 3]) cluster.replica(other).setUnsafeStore("this Redis forgets");
    await until(
      "the loss is known",
      () => !cluster.replica(1).report().quorum,
      defaultLimits.quorumLostMs + 2_000,
    );
    assert.equal(await codeOf(cluster.propose(1, set("a", "2"), 1_000)), "noQuorum");
    for (const other of [2, 3]) cluster.replica(other).setUnsafeStore(null);
    await until("they are back", () => cluster.replica(1).report().quorum);
  });
});

describe("after a Nop", () => {
  test("the proposal goes on under a new instance, and the old one names it", async (t) => {
    const cluster = await formed(t);
    let first: InstanceId | null = null;
    cluster.intercept(({ from, request }) => {
      if (from !== 1 || request.kind !== "preAccept") return "deliver";
      first ??= request.id;
      return request.id === first ? "lost" : "deliver";
    });
    const responded = cluster.propose(1, set("a", "1"), 10_000);
    await until("it was sent", () => first !== null);
    const [before] = await Promise.all([
      cluster.replica(2).recover(first as unknown as InstanceId, 5_000),
      responded,
    ]);
    assert.equal(before.value, "nop");
    const old = await cluster.replica(1).instance(before.id);
    assert.deepEqual([old?.value, old?.resubmittedAs], ["nop", (await responded).instance]);
    assert.equal(await cluster.read(2, "a"), "1");
  });
});

describe("the limit on dependencies", () => {
  test("a proposal with too many conflicts is refused before anything is written", async (t) => {
    const cluster = await formed(t, { datacenters: 1 });
    cluster.limits.submitDepsMax = -1;
    const entries = cluster.datacenter(1).disk.open.length;
    assert.equal(await codeOf(cluster.propose(1, set("a", "1"), 1_000)), "overloaded");
    assert.equal(cluster.datacenter(1).disk.open.length, entries);
  });
});

test("an optimistic read in a cluster of one does not wait for others", async (t) => {
  const cluster = await formed(t, { datacenters: 1 });
  const read = await timed(() => cluster.replica(1).read("never" as Key, "optimistic", 5_000));
  assert.deepEqual([read.result.version, read.ms], [0, 0]);
});

test("a read that times out before its request is sent is refused, without an unhandled rejection", async (t) => {
  const cluster = await formed(t);
  assert.equal(await codeOf(cluster.read(1, "a", 0.001)), "noQuorum");
  // The runner fails a test on an unhandled rejection, which would crash a server.
  await new Promise(setImmediate);
});

test("a datacenter that has not joined refuses a change of members, and says why", async (t) => {
  const cluster = await createMemoryCluster({ datacenters: 2 });
  t.after(() => cluster.stop());
  await cluster.begin();
  await assert.rejects(cluster.replica(2).coordinatorRequest("removeReplica", { id: 1 }), {
    code: "notReady",
    message: /is joining/,
  });
});

test("a change of members: 503 if the coordinator's datacenter did not receive it, 504 if it may have taken it", async (t) => {
  const cluster = await formed(t);
  const send = () => codeOf(cluster.replica(2).coordinatorRequest("removeReplica", { id: 3 }));
  cluster.intercept(({ request }) => (request.kind === "coordinatorRequest" ? "lost" : "deliver"));
  assert.equal(await send(), "outcomeUnknown");
  const requested: string[] = [];
  cluster.intercept(({ from, to, request }) => {
    if (from === 2 && to === 1) requested.push(request.kind);
    return from === 2 && to === 1 ? "lost" : "deliver";
  });
  assert.equal(await send(), "coordinatorUnreachable");
  assert.ok(!requested.includes("coordinatorRequest"));
});
