/** What learners cost the cluster, alive or dead: TRUNCATION 11 and 12, TOMBSTONES 8 and 11. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { MockActivityEnvironment } from "@temporalio/testing";
import { createActivities } from "../../activities/index.ts";
import { frontierWithin } from "../../protocol/frontier.ts";
import { builtIn, roundTripMs } from "../../sim/lab/matrix.ts";
import { noLog as log } from "../support/log.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed, set, textOf, until } from "../support/virtual-cluster.ts";

const REGIONS = ["CA", "VA", "EU", "OR", "JP", "SG", "SY", "BR", "IN"];

const range = (from, to) => Array.from({ length: to - from + 1 }, (_, i) => from + i);

/** Datacenters 1 to 3 vote, and the others are edge members. */
async function withEdges(t, count, options = {}) {
  let skewMs = 0;
  const cluster = await formed(t, {
    datacenters: 3 + count,
    voters: 3,
    wallMs: () => virtualClock.wallMs() + skewMs,
    ...options,
  });
  const markVoters = (voters, at = 1) =>
    cluster.replica(at).changeMembers(
      (now) => ({
        ...now,
        members: now.members.map((member) => ({ ...member, voter: voters.includes(member.id) })),
      }),
      5_000,
    );
  for (const id of range(4, 3 + count)) {
    await cluster.join(id);
    await markVoters([1, 2, 3]);
  }
  await virtualClock.sleep(2_000);
  const stored = async (at, kind, id = "") => (await cluster.process(at).store.read(kind, [id]))[0];
  const day = () => cluster.replica(1).report().members.forgetting?.day ?? 0;
  return {
    cluster,
    stored,
    markVoters,
    peersOf: (at) =>
      cluster
        .replica(at)
        .report()
        .peers.map(({ id }) => id)
        .sort(),
    async setVoters(voters, at = 1) {
      await markVoters(voters, at);
      await cluster.replica(at).changeVoters(voters, { timeoutMs: 15_000 });
    },
    async days(count) {
      for (const goal = day() + count; day() < goal; await virtualClock.sleep(1_500))
        skewMs += 3_600_000;
    },
    converged: (a, b) =>
      until(`${a} has the digest of ${b}`, async () => {
        const [one, other] = await Promise.all(
          [a, b].map((at) => cluster.process(at).store.digest()),
        );
        return (
          one === other && cluster.replica(a).report().epoch === cluster.replica(b).report().epoch
        );
      }),
  };
}

/** The key `k` is written, learner 4 dies, and then `k` is deleted and its tombstone purged. */
async function purgedWithoutLearner(t) {
  const limits = { bucketsEveryMs: 300, purgeEveryMs: 300, purgeDayHours: 4 };
  const edges = await withEdges(t, 2, { limits });
  const { cluster, days, stored, converged } = edges;
  await cluster
    .replica(1)
    .upgradeFormat({ timeoutMs: 10_000, check: async () => {}, enablePurging: true });
  await days(1);
  await cluster.propose(1, set("k", "old"));
  await converged(4, 1);
  await cluster.process(4).kill();
  await cluster.propose(1, { kind: "delete", key: "k" });
  await days(2);
  for (const at of [1, 2, 3, 5])
    await until(`${at} has purged`, async () => (await stored(at, "value", "k")) === null, 10_000);
  return edges;
}

test("11: 3 voters and 27 idle learners send at most 600 messages a second", async (t) => {
  const { cluster } = await withEdges(t, 27);
  for (const at of range(1, 30))
    await cluster.start(at, { name: "worker", loops: "sync", hasPeerPort: false });
  await virtualClock.sleep(2_000);
  const sent = [];
  cluster.intercept(({ from, to }) => {
    sent.push({ from, to });
    return roundTripMs(builtIn, REGIONS[(from - 1) % 9], REGIONS[(to - 1) % 9]);
  });
  await virtualClock.sleep(8_000);
  t.diagnostic(`${sent.length / 8} messages a second`);
  assert.ok(sent.length / 8 <= 600, `${sent.length / 8} messages a second`);
  assert.deepEqual(
    sent.filter(({ from, to }) => from > 3 && to > 3),
    [],
  );
});

test("11: below format 9, learners are peers of each other", async (t) => {
  const { peersOf } = await withEdges(t, 2, { newestFormat: 8 });
  assert.deepEqual(peersOf(4), [1, 2, 3, 5]);
});

test("11: a demoted voter is an edge member at once, and a promoted one is a peer of all", async (t) => {
  const { peersOf, setVoters } = await withEdges(t, 2);
  assert.deepEqual(peersOf(4), [1, 2, 3]);
  await setVoters([1, 2, 5]);
  await virtualClock.sleep(2_000);
  assert.deepEqual([3, 4, 5].map(peersOf), [
    [1, 2, 5],
    [1, 2, 5],
    [1, 2, 3, 4],
  ]);
});

test("12: only the voters retain log for a dead learner, which catches up from it", async (t) => {
  const { cluster, converged } = await withEdges(t, 3, { limits: { keepDecidedMs: 1_000 } });
  await cluster.process(4).kill();
  for (const i of range(1, 20)) await cluster.propose(1, set(`k${i}`, "v"));
  await virtualClock.sleep(8_000);
  const records = (at) =>
    [...cluster.datacenter(at).disk.records.keys()].filter((name) => name.startsWith("i:")).length;
  assert.deepEqual([1, 2, 3, 5, 6].map(records), [20, 20, 20, 0, 0]);
  const { learnings } = await cluster.start(4);
  await converged(4, 1);
  assert.deepEqual(learnings, []);
  await until("the voters have pruned", () => records(1) === 0);
});

test("12: an edge member retains log for a dead voter", async (t) => {
  const { cluster, stored } = await withEdges(t, 2);
  await cluster.process(3).kill();
  await cluster.propose(1, set("k", "v"));
  await virtualClock.sleep(5_000);
  const { executed, globalFloor } = await stored(4, "progress");
  assert.equal(frontierWithin(executed, globalFloor), false);
});

test("12: a server that has missed its promotion raises no floor past another learner", async (t) => {
  const { cluster, stored } = await withEdges(t, 2);
  // Outside transactions, the second server keeps reading the identity of an edge member.
  const stale = { replica: await stored(4, "replica"), chain: await stored(4, "chain") };
  await cluster.start(4, {
    name: "second",
    hasPeerPort: false,
    store: (store) => ({
      ...store,
      read: async (kind, ids) => (kind in stale ? [stale[kind]] : store.read(kind, ids)),
    }),
    peers: (peers) => ({
      ...peers,
      async request(to, request, options) {
        const { header, reply } = await peers.request(to, request, options);
        const chainEpoch = stale.replica.epoch;
        return { header, reply: reply.kind === "syncOk" ? { ...reply, chainEpoch } : reply };
      },
    }),
  });
  await cluster.replica(1).changeVoters([1, 2, 3, 4], { timeoutMs: 15_000 });
  await cluster.process(5).kill();
  await cluster.propose(1, set("k", "v"));
  await virtualClock.sleep(8_000);
  const { executed, globalFloor } = await stored(4, "progress");
  assert.equal(frontierWithin(executed, globalFloor), false);
});

test("12: a learner resyncs if edge members replaced all voters while it was away", async (t) => {
  const { cluster, setVoters, converged } = await withEdges(t, 2, {
    limits: { keepDecidedMs: 1_000, leftBehindMs: 2_000 },
  });
  await cluster.propose(1, set("gone", "v"));
  await converged(4, 1);
  await cluster.process(4).kill();
  await cluster.propose(1, { kind: "delete", key: "gone" });
  await virtualClock.sleep(5_000);
  await setVoters([5]);
  for (const at of [1, 2, 3]) await cluster.process(at).kill();
  await cluster.start(4);
  await converged(4, 5);
  await until("it serves", () => cluster.replica(4).report().learnerProblems?.length === 0);
  assert.equal(await cluster.read(4, "gone"), null);
});

test("RECONFIGURE 3e: a new coordinator waits only for a dead learner that lacks its snapshot", async (t) => {
  const { cluster, markVoters } = await withEdges(t, 1, { datacenters: 5 });
  cluster.disableAutoLearn();
  await cluster.join(5);
  await markVoters([1, 2, 3]);
  for (const at of [4, 5]) await cluster.process(at).kill();
  await cluster.propose(1, set("k", "v"));
  await virtualClock.sleep(10_000);
  // This worker has never heard from either learner.
  const { replica, learned } = await cluster.start(2, { loops: "sync", hasPeerPort: false });
  const { beginLearning } = createActivities({ replica, log });
  const ask = (id) =>
    new MockActivityEnvironment().run(() =>
      beginLearning({ id, url: `http://site-${id}.test`, learnId: `learn-${id}`, sources: [2] }),
    );
  await ask(4);
  await assert.rejects(ask(5), /is unreachable/);
  assert.deepEqual(learned, ["learn-4"]);
});

test("72a: a slow learner does not delay the heartbeats between voters", async (t) => {
  const { cluster } = await withEdges(t, 1);
  const sentMs = [];
  cluster.intercept(({ from, to, request }) => {
    if (from === 1 && to === 2 && request.kind === "sync") sentMs.push(virtualClock.monotonicMs());
    return to === 4 ? 700 : 60;
  });
  await virtualClock.sleep(10_000);
  const longestMs = Math.max(...sentMs.slice(1).map((ms, i) => ms - sentMs[i]));
  assert.ok(sentMs.length > 10 && longestMs <= 750, `${longestMs} ms`);
});

test("TOMBSTONES 8: a learner that has missed a purge returns without the key, and can vote", async (t) => {
  const { cluster, stored, setVoters, converged } = await purgedWithoutLearner(t);
  await cluster.start(4);
  await converged(4, 1);
  await until("it has purged too", async () => (await stored(4, "value", "k")) === null);
  await setVoters([1, 2, 4]);
  const { outcome } = await cluster.propose(4, set("k", "new"));
  assert.deepEqual(outcome.results, [{ kind: "written", version: 3 }]);
});

test("PROPOSAL 61a: no optimistic read takes a purged key from a promoted learner", async (t) => {
  const { cluster, setVoters } = await purgedWithoutLearner(t);
  await setVoters([1, 2, 3, 4]);
  // It responds to reads, but cannot catch up.
  cluster.intercept(({ from, to, request }) =>
    from === 4 || (to === 4 && !request.kind.startsWith("readIndex")) ? "lost" : "deliver",
  );
  await cluster.start(4);
  assert.equal(await cluster.local(4, "k"), "old");
  for (const at of [1, 5])
    assert.equal(textOf(await cluster.replica(at).read("k", "optimistic", 5_000)), null);
});
