/** A learner with a complete snapshot serves reads: RECONFIGURE 3d, PROPOSAL 60a, 61 and 61a. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed, set, textOf, until } from "../support/virtual-cluster.ts";

const LIST = { prefix: "", after: null, limit: 10, delimiter: "", timeoutMs: 5_000 };

/** Datacenters 1 to 3 vote, and 4 is a learner. The key `k` is "old" everywhere. */
async function withLearner(t, limits = {}) {
  const cluster = await formed(t, { datacenters: 4, voters: 3, limits });
  await cluster.propose(1, set("k", "old"));
  await cluster.join(4);
  const learner = cluster.replica(4);
  await until("the learner is healthy", () => learner.report().learnerProblems?.length === 0);
  return {
    cluster,
    learner,
    optimistic: async (key) => textOf(await learner.read(key, "optimistic", 5_000)),
    list: async () => (await learner.list({ ...LIST, read: "linearizable" })).entries.map(textOf),
    loseCommits: () =>
      cluster.intercept(({ to, request }) =>
        to === 4 && request.kind === "commit" ? "lost" : "deliver",
      ),
    remove: () =>
      cluster
        .replica(1)
        .changeMembers(
          (now) => ({ ...now, members: now.members.filter(({ id }) => id !== 4), removed: [4] }),
          5_000,
        ),
  };
}

const add = (delta: bigint) => ({ kind: "add", key: "sum", delta });

test("60a: reads and lists at a learner have a write whose Commit it missed", async (t) => {
  const { cluster, list, optimistic, loseCommits } = await withLearner(t);
  loseCommits();
  await cluster.propose(1, set("k", "new"));
  assert.equal(await cluster.local(4, "k"), "old");
  assert.equal(await cluster.read(4, "k"), "new");
  await cluster.propose(2, set("l", "listed"));
  assert.equal(await optimistic("l"), "listed");
  assert.deepEqual(await list(), ["new", "listed"]);
  assert.equal(await optimistic("absent"), null);
});

test("60a: a learner does not count itself towards the quorum of a read", async (t) => {
  const { cluster } = await withLearner(t);
  cluster.intercept(({ from, to }) =>
    from === 3 || (to === 3 && from === 4) || (from < 3 && to < 3) ? "deliver" : "lost",
  );
  await cluster.propose(1, set("k", "new"));
  await assert.rejects(cluster.read(4, "k", 400), { code: "noQuorum" });
});

test("60a: a learner that has missed its removal returns no stale value", async (t) => {
  const { cluster, learner, remove } = await withLearner(t, { quorumLostMs: 30_000 });
  // Each voter has a second server, which does not reload the members.
  const unaware = [];
  for (const voter of [1, 2, 3]) {
    const members = await cluster.process(voter).store.read("value", [""]);
    const store = (inner) => ({
      ...inner,
      read: async (kind, ids) =>
        kind === "value" && ids[0] === "" ? members : inner.read(kind, ids),
    });
    unaware.push(await cluster.start(voter, { loops: "sync", hasPeerPort: false, store }));
  }
  cluster.isolate(4);
  await cluster.propose(1, set("k", "new"));
  await remove();
  // The floor passes the write, since it no longer waits for the learner.
  await virtualClock.sleep(3_000);
  for (const server of unaware) server.hasPeerPort = true;
  cluster.intercept(({ from, to, request }) =>
    (from === 4 || to === 4) && !request.kind.startsWith("readIndex") ? "lost" : "deliver",
  );
  cluster.heal();
  await assert.rejects(cluster.read(4, "k"), {
    code: "notReady",
    message: /may have been removed/,
  });
  await assert.rejects(learner.awaitAllWrites(1_000), { code: "noQuorum" });
  assert.equal(learner.report().status, "learning");
});

test("60a: a learner's second server reads what only the first has executed", async (t) => {
  const { cluster } = await withLearner(t);
  const { replica } = await cluster.start(4, { hasPeerPort: false });
  await until("it is healthy", () => replica.report().learnerProblems?.length === 0);
  for (let i = 0; i < 30; i++) {
    await cluster.propose(1, set("other", `${i}`));
    await virtualClock.sleep(70);
    assert.equal(textOf(await replica.read("k", "linearizable", 1_000)), "old");
  }
});

test("3d: a learner that has executed its removal serves only local reads", async (t) => {
  const { cluster, learner, optimistic, list, remove } = await withLearner(t);
  // No member gets to tell it.
  cluster.intercept(({ from }) => (from === 4 ? "lost" : "deliver"));
  await remove();
  await until("it has executed its removal", () => learner.report().status === "removed");
  for (const read of [() => cluster.read(4, "k"), () => optimistic("k"), list])
    await assert.rejects(read, { code: "notReady" });
  assert.throws(() => learner.assertPermits("watch"), /was removed/);
  assert.equal(learner.isLearner(), false);
  assert.equal(await cluster.local(4, "k"), "old");
});

test("3d: a suspended learner serves only local reads", async (t) => {
  const { cluster, learner, optimistic, list } = await withLearner(t);
  learner.setUnsafeStore("appendonly is off");
  for (const read of [() => cluster.read(4, "k"), () => optimistic("k"), list])
    await assert.rejects(read, { code: "notReady", message: "appendonly is off" });
  assert.throws(() => learner.assertPermits("watch"), /appendonly is off/);
  assert.equal(await cluster.local(4, "k"), "old");
  learner.setUnsafeStore(null);
  assert.equal(await optimistic("k"), "old");
});

test("61a: an isolated learner refuses an optimistic read of a key that it lacks", async (t) => {
  const { cluster, learner, optimistic } = await withLearner(t);
  cluster.isolate(4);
  await cluster.propose(1, set("name", "taken"));
  await assert.rejects(optimistic("name"), { code: "noQuorum" });
  assert.equal(await optimistic("k"), "old");
  cluster.heal();
  cluster.partition(4, 3);
  await until("the learner has a quorum", () => learner.report().learnerProblems?.length === 0);
  assert.equal(await optimistic("name"), "taken");
  assert.equal(await optimistic("absent"), null);
});

test("61c: a learner serves a bounded read from its store, until the bound has passed", async (t) => {
  const { cluster, learner } = await withLearner(t);
  const bounded = () => learner.readIfFresh("k", 1_000, 1_000);
  await until("a barrier is complete", async () => (await bounded()) !== null);
  cluster.isolate(4);
  await cluster.propose(1, set("k", "new"));
  assert.equal(textOf(await bounded()), "old");
  await virtualClock.sleep(1_000);
  assert.equal(await bounded(), null);
});

test("61: a learner reads a quiet counter, and sends the reader of a busy one to a voter", async (t) => {
  const { cluster, list } = await withLearner(t);
  await cluster.propose(1, add(5n));
  assert.equal(await cluster.read(4, "sum"), "5");
  // An add completes while each query is in transit.
  let queries = 0;
  cluster.intercept(({ from, to, request }) => {
    if (from !== 4 || !request.kind.startsWith("readIndex")) return "deliver";
    if (to === 1 && ++queries) void cluster.propose(2, add(1n));
    return 30;
  });
  const refusal = { code: "notReady", details: { reason: "needsVoter" } };
  await assert.rejects(cluster.read(4, "sum"), refusal);
  assert.equal(queries, 2);
  await assert.rejects(list, refusal);
  assert.equal(await cluster.read(4, "k"), "old");
});

test("3d: a learner that is an epoch behind enters that epoch before it responds", async (t) => {
  const { cluster, learner } = await withLearner(t);
  const { epoch } = learner.report();
  cluster.isolate(4);
  await cluster.replica(1).changeVoters([1, 2], { timeoutMs: 30_000 });
  await cluster.propose(1, set("k", "new"));
  assert.equal(learner.report().epoch, epoch);
  cluster.heal();
  await until("it has the write", async () => {
    const value = await cluster.read(4, "k").catch(({ code }) => code);
    assert.notEqual(value, "old");
    return value === "new";
  });
  assert.equal(learner.report().epoch, epoch + 1);
});

test("3d: no read fails or is stale while a learner is promoted and demoted", async (t) => {
  const { cluster, learner } = await withLearner(t);
  const roles = [true];
  const changes = (async () => {
    for (const voters of [
      [1, 2, 3, 4],
      [1, 2, 3],
    ]) {
      await cluster.replica(1).changeVoters(voters, { timeoutMs: 30_000 });
      await virtualClock.sleep(100);
    }
  })();
  for (let i = 0; roles.length < 3; i++) {
    await cluster.propose(1, set("k", `${i}`));
    assert.equal(await cluster.read(4, "k"), `${i}`);
    if (learner.isLearner() !== roles.at(-1)) roles.push(learner.isLearner());
    await virtualClock.sleep(10);
  }
  await changes;
});

test("60: a learner queries a key again without waiting for a PreAccept", async (t) => {
  const { cluster } = await withLearner(t);
  cluster.intercept(({ to, request }) => (to === 4 && request.kind === "commit" ? 100 : "deliver"));
  await cluster.propose(1, set("other", "new"));
  const startMs = virtualClock.monotonicMs();
  const other = cluster.read(4, "other");
  assert.equal(await cluster.read(4, "k"), "old");
  assert.ok(virtualClock.monotonicMs() - startMs < 10);
  assert.equal(await other, "new");
});

test("a learner does not read the members for a change", async (t) => {
  const { learner } = await withLearner(t);
  await assert.rejects(
    learner.changeMembers(() => null, 1_000),
    /does not vote/,
  );
});

for (const servers of [1, 2])
  test(`74d: a learner lists within 500 ms after 1 of ${servers} servers dies in a write`, async (t) => {
    const { cluster, list } = await withLearner(t);
    if (servers === 2) await cluster.start(1, { name: "second" });
    cluster.intercept(() => 60);
    await virtualClock.sleep(4_000);
    cluster.propose(1, set("k", "new"), 1_000).catch(() => {});
    await virtualClock.sleep(10);
    await cluster.process(1).kill();
    await virtualClock.sleep(100);
    const startMs = virtualClock.monotonicMs();
    assert.deepEqual(await Promise.all([cluster.read(4, "k"), list()]), ["new", ["new"]]);
    const tookMs = virtualClock.monotonicMs() - startMs;
    t.diagnostic(`${tookMs} ms`);
    assert.ok(tookMs <= 500, `${tookMs} ms`);
  });

test("74d: a learner reads past a write that its owner names but cannot send", async (t) => {
  const { cluster, list } = await withLearner(t);
  // The learner's quorum is 1 and 2.
  const latencyMs = ({ to }) => (to === 3 ? 80 : 60);
  cluster.intercept(latencyMs);
  await virtualClock.sleep(4_000);
  cluster.intercept((message) => (message.from === 1 ? "lost" : latencyMs(message)));
  cluster.propose(1, set("k", "new"), 1_000).catch(() => {});
  await virtualClock.sleep(10);
  const startMs = virtualClock.monotonicMs();
  assert.deepEqual(await Promise.all([cluster.read(4, "k"), list()]), ["old", ["old"]]);
  const tookMs = virtualClock.monotonicMs() - startMs;
  assert.ok(tookMs <= 1_500, `${tookMs} ms`);
});

test("74d: a learner's reads start no recovery of healthy writes", async (t) => {
  const { cluster, list } = await withLearner(t);
  let recovers = 0;
  cluster.intercept(({ request }) => {
    if (request.kind === "recover") recovers++;
    return 60;
  });
  await virtualClock.sleep(4_000);
  const repeat = async (step) => {
    for (let i = 0; i < 30; i++) await step(i);
  };
  await Promise.all([
    ...[1, 2, 3].map((at) => repeat((i) => cluster.propose(at, set("k", `${at}/${i}`)))),
    repeat(list),
    repeat(() => cluster.read(4, "k")),
  ]);
  assert.equal(recovers, 0);
});
