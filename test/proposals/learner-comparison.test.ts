/** The comparison of records in a cluster with learners (spec/INTEGRITY.md, steps 11a to 11d). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { KNOWN_MAX } from "../../proposals/integrity/known-differences.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed, set, until } from "../support/virtual-cluster.ts";
import { writeEverywhere } from "./damage-suite.ts";

const { sleep } = virtualClock;

/** Three voters, and edge members from 4 on. The key "k" has two versions. */
async function withLearners(t, count: number) {
  const cluster = await formed(t, { datacenters: 3 + count, voters: 3 });
  for (let at = 4; at <= 3 + count; at++) await cluster.join(at);
  await cluster
    .replica(1)
    .changeMembers(
      (now) => ({ ...now, members: now.members.map((one) => ({ ...one, voter: one.id <= 3 })) }),
      5_000,
    );
  const disk = (at: number) => cluster.datacenter(at).disk;
  await writeEverywhere(cluster, set("k", "old"));
  const old = disk(1).records.get("v:k");
  await writeEverywhere(cluster, set("k", "new"));
  const right = disk(1).records.get("v:k");
  await sleep(5_000);
  return {
    cluster,
    makeStale(...datacenters: number[]) {
      for (const at of datacenters) disk(at).records.set("v:k", old);
    },
    repair(...datacenters: number[]) {
      for (const at of datacenters) disk(at).records.set("v:k", right);
    },
    /** Removes the record with its name, which leaves no proof of the loss. */
    lose(...datacenters: number[]) {
      for (const { records, state } of datacenters.map(disk)) {
        records.delete("v:k");
        state.splice(state.indexOf("kk"), 1);
      }
    },
    verify: (at: number, options = {}) => cluster.replica(at).verifyPage({ from: "", ...options }),
    /** The members that the server at this datacenter reports for "k". */
    reported: (at: number) =>
      cluster
        .replica(at)
        .report()
        .verification.differences.flatMap(({ replica, name }) => (name === "kk" ? replica : [])),
    async compareInBackground(at: number, verifyIntervalMs = 1_000) {
      await cluster.process(at).stop();
      const { replica } = await cluster.start(at, { verifyIntervalMs });
      await sleep(2_000);
      return replica;
    },
  };
}

const votersOnly = { votersOnly: true };

for (const fault of ["dead", "hanging"])
  test(`INTEGRITY 11d: a repaired difference ends beside a ${fault} learner`, async (t) => {
    const { cluster, makeStale, repair, reported, compareInBackground } = await withLearners(t, 2);
    if (fault === "dead") await cluster.process(5).kill();
    else
      cluster.intercept(({ to, request }) =>
        to === 5 && request.kind === "inspect" ? "lost" : "deliver",
      );
    makeStale(1);
    const replica = await compareInBackground(1);
    await until("it is found", () => reported(1).length > 0);
    assert.equal((await replica.ownDifferences(1_000)).length, 1);
    repair(1);
    await sleep(3_000);
    assert.deepEqual(reported(1), []);
    assert.deepEqual(await replica.ownDifferences(1_000), [], "it gives backups again");
    assert.notEqual(replica.report().verification.completedAtMs, null);
  });

test("INTEGRITY 11d: a report needs its own member and all voters to end", async (t) => {
  const { makeStale, repair, verify, reported } = await withLearners(t, 2);
  makeStale(4);
  await verify(1);
  await verify(1, votersOnly);
  assert.deepEqual(reported(1), [4]);
  repair(4);
  await verify(1, { skip: [3, 5] });
  assert.deepEqual(reported(1), [4]);
  await verify(1, { skip: [5] });
  assert.deepEqual(reported(1), []);
});

test("INTEGRITY 11d: stale voters do not clear each other's difference, also after a restart", async (t) => {
  const { cluster, makeStale, repair, verify, reported } = await withLearners(t, 4);
  makeStale(1, 2, 3);
  await verify(1);
  await cluster.process(2).kill();
  await cluster.start(2);
  await sleep(3_000);
  for (const at of [1, 2, 3, 1]) assert.deepEqual((await verify(at, votersOnly)).differences, []);
  assert.deepEqual(reported(1), [1, 2, 3]);
  for (const replica of [1, 2, 3]) {
    const [{ kind }] = await cluster.replica(replica).ownDifferences(1_000);
    assert.equal(kind, "stale", "it refuses backups");
  }
  repair(1, 2, 3);
  await verify(1);
  assert.deepEqual(reported(1), []);
});

test("INTEGRITY 11d: a voter whose difference was too many to remember is no witness", async (t) => {
  const { cluster, makeStale, verify, reported } = await withLearners(t, 4);
  await cluster.process(4).store.transact((tx) => {
    for (let i = 1; i < KNOWN_MAX; i++)
      tx.put({ kind: "value", id: `extra-${i}`, record: { value: null, version: 1 } });
  });
  makeStale(1, 2, 3);
  await verify(1);
  await verify(1, votersOnly);
  assert.deepEqual(reported(1), [1]);
});

test("INTEGRITY 11d: a voter that was absent is no witness", async (t) => {
  const { makeStale, verify, reported } = await withLearners(t, 3);
  makeStale(1, 2, 3);
  await verify(1, { skip: [3] });
  await verify(1, votersOnly);
  assert.deepEqual(reported(1), [1, 2]);
});

test("INTEGRITY 11d: a voter that is reported later is no witness any more", async (t) => {
  const { lose, verify, reported } = await withLearners(t, 4);
  lose(1);
  await verify(1);
  lose(2, 3);
  await verify(1);
  await verify(1, votersOnly);
  assert.deepEqual(reported(1), [1, 2, 3]);
});

test("INTEGRITY 11d: stale voters that outvote the right one do not become witnesses", async (t) => {
  const { makeStale, verify, reported } = await withLearners(t, 2);
  makeStale(1, 2);
  await verify(1);
  await verify(1, votersOnly);
  assert.deepEqual(reported(1), [1, 2, 3]);
  makeStale(3);
  await verify(1, votersOnly);
  assert.deepEqual(reported(1), [1, 2, 3]);
});

test("INTEGRITY 11d: witnesses that have become stale unnoticed end no report", async (t) => {
  const { makeStale, verify, reported } = await withLearners(t, 1);
  makeStale(1);
  await verify(1);
  makeStale(2, 3);
  await verify(1, votersOnly);
  assert.deepEqual(reported(1), [1]);
});

for (const fault of ["hangs", "responds slowly", "lags"])
  test(`INTEGRITY 11b: a learner that ${fault} does not stall the background comparison`, async (t) => {
    const { cluster, makeStale, reported, compareInBackground } = await withLearners(t, 1);
    await compareInBackground(1, 500);
    let pages = 0;
    cluster.intercept(({ from, to, request }) => {
      if (request.kind !== "inspect")
        return fault === "lags" ? lagging(from, to, request) : "deliver";
      if (to === 2 && request.range !== null) pages++;
      return to !== 4 || fault === "lags" ? "deliver" : fault === "hangs" ? "lost" : 4_000;
    });
    await cluster.propose(1, set("later", "v"));
    await sleep(30_000);
    assert.ok(pages >= 25, `${pages} pages in 60 intervals`);
    // The other faults cause longer delays, and so a longer backoff.
    if (fault !== "lags") return;
    cluster.intercept(null);
    makeStale(4);
    await until("the learner is compared again", () => reported(1).includes(4));
  });

/** Datacenter 4 answers heartbeats, but learns of no commit. */
function lagging(from: number, to: number, { kind }) {
  return (from === 4 || to === 4) && kind !== "sync" ? "lost" : "deliver";
}

test("INTEGRITY 11b: a pass is complete only with every voter", async (t) => {
  const { cluster, compareInBackground } = await withLearners(t, 1);
  await cluster.process(3).kill();
  const replica = await compareInBackground(1);
  await sleep(15_000);
  assert.equal(replica.report().verification.completedAtMs, null);
  await cluster.start(3);
  await until("it is complete", () => replica.report().verification.completedAtMs !== null);
});

test("INTEGRITY 11c: edge members compare only with voters, at the rate of one server", async (t) => {
  const { cluster, verify, compareInBackground } = await withLearners(t, 4);
  const edges = [4, 5, 6, 7];
  for (const at of [1, ...edges]) await compareInBackground(at, 100);
  await verify(4);
  const pages = { fromVoter: 0, toEdge: 0, fromEdges: 0, betweenEdges: 0 };
  cluster.intercept(({ from, to, request }) => {
    if (request.kind !== "inspect") return "deliver";
    if (from > 3 && to > 3) pages.betweenEdges++;
    if (to === 2) pages[from === 1 ? "fromVoter" : "fromEdges"]++;
    if (from === 1 && to === 7) pages.toEdge++;
    return "deliver";
  });
  await sleep(15_000);
  assert.equal(pages.betweenEdges, 0);
  assert.equal(pages.toEdge, pages.fromVoter);
  assert.ok(Math.abs(pages.fromEdges / pages.fromVoter - 1) < 0.5, JSON.stringify(pages));
  for (const at of edges)
    assert.notEqual(cluster.replica(at).report().verification.completedAtMs, null);
});

for (const stale of [[5], [1, 2, 3]])
  test(`INTEGRITY 11c: what verify finds at an edge member ends in the background, in ${stale}`, async (t) => {
    const { makeStale, repair, verify, reported, compareInBackground } = await withLearners(t, 4);
    await compareInBackground(4);
    makeStale(...stale);
    const { members } = await verify(4);
    assert.equal(members.filter(({ unverified }) => unverified === null).length, 7);
    await sleep(10_000);
    for (const at of stale) assert.ok(reported(4).includes(at));
    repair(...stale);
    await until("the reports have ended", () => reported(4).length === 0);
  });
