/**
 * LATENCY 72 to 76: when a process stops waiting for the owner of an instance, and when it must
 * not.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { instanceName } from "../../protocol/ids.ts";
import { backlogLimits } from "../../sim/limits.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { codeOf, formed, set, textOf, until } from "../support/virtual-cluster.ts";

const { sleep, monotonicMs } = virtualClock;
const RECOVERIES = "epoxy_hedges_total recovery";
const FETCHES = "epoxy_hedges_total fetch";
/** The hedge delay in these clusters, and a few of their round trips. */
const HEDGED_MS = 130;
const TOO_LARGE = "x".repeat(300_000);

/**
 * A cluster in which datacenter 2 is observed. `faults` has the rules of the network, and the first
 * one that matches applies.
 */
async function observed(t, { server = {}, ...options } = {}) {
  const cluster = await formed(t, options);
  const counted = [];
  const sent = [];
  const faults = [];
  const meter = {
    count: (name, { kind = "" } = {}, by = 1) => by > 0 && counted.push(`${name} ${kind}`.trim()),
    observe() {},
  };
  async function restart() {
    await cluster.process(2).stop();
    await cluster.start(2, { meter, ...server });
    await sleep(1_200);
    counted.length = 0;
  }
  await restart();
  cluster.intercept(({ from, to, request }) => {
    const message = { ...request, from, to };
    sent.push(message);
    return faults.map((fault) => fault(message)).find(Boolean) ?? "deliver";
  });
  /** Datacenter 1 keeps responding, but gets no vote for this write. */
  async function stall(key = "k", value = "stalled") {
    faults.push(({ from, kind }) => from === 1 && kind === "preAccept" && "replyLost");
    const write = codeOf(cluster.propose(1, set(key, value)));
    await sleep(5);
    return { write };
  }
  const count = (name) => counted.filter((each) => each === name).length;
  /** How many recoveries datacenter 2 has hedged once a read has waited there for `ms`. */
  async function hedgesAfterRead(ms) {
    void codeOf(cluster.read(2, "k"));
    await sleep(ms);
    return count(RECOVERIES);
  }
  return { cluster, counted, sent, faults, count, restart, stall, hedgesAfterRead };
}

async function takesAtMost(ms, promise) {
  const startMs = monotonicMs();
  const result = await promise;
  assert.ok(monotonicMs() - startMs <= ms, `it took ${monotonicMs() - startMs} ms`);
  return result;
}

function cut(cluster, a, b) {
  cluster.partition(a, b);
  cluster.partition(b, a);
}

test("74: a hedge finishes a stalled write, sends its owner only the Commit, and moves no metric that alerts", async (t) => {
  const { cluster, counted, sent, stall } = await observed(t);
  const { write } = await stall();
  assert.deepEqual(await takesAtMost(HEDGED_MS, Promise.all([cluster.read(2, "k"), write])), [
    "stalled",
    "none",
  ]);
  assert.deepEqual(
    sent.filter(({ to, id }) => to === 1 && id !== undefined).map(({ kind }) => kind),
    ["commit"],
  );
  assert.deepEqual(new Set(counted), new Set([FETCHES, RECOVERIES, "epoxy_commits_total"]));
  for (const id of [1, 2, 3]) assert.deepEqual(cluster.process(id).warnings, []);
});

test("74: an instance is hedged although its failed owner has reported it as executed", async (t) => {
  const { cluster, faults } = await observed(t);
  faults.push(
    ({ from, to, kind }) =>
      ((from === 1 && kind === "commit") || (to === 1 && kind === "downloadInstances")) && "lost",
  );
  await cluster.propose(1, set("k", "v"));
  await sleep(700);
  await cluster.process(1).kill();
  assert.equal(await takesAtMost(HEDGED_MS, cluster.read(2, "k")), "v");
});

test("72: replies that an earlier fault has delayed do not lengthen the hedge delay", async (t) => {
  const { cluster, faults, stall } = await observed(t);
  faults.push(({ from, to }) => from === 2 && to === 1 && 1_000);
  await sleep(1_700);
  await stall();
  await takesAtMost(HEDGED_MS, cluster.read(2, "k"));
});

test("74a: a list does not wait for the sweep if a failed recovery has left a promise on an unused own slot", async (t) => {
  const { cluster, faults } = await observed(t);
  // A voter still names such a slot if another of its servers has stored the promise (step 61b).
  t.mock.method(cluster.process(1).store, "readCached", async (_kind, ids) => ids.map(() => null));
  const { instance } = await cluster.propose(2, set("k", "v"));
  faults.push(({ from, kind }) => from === 1 && kind === "recover" && "lost");
  void codeOf(cluster.replica(1).recover(instance - 1, 1_000));
  await sleep(5);
  const page = {
    prefix: "",
    after: null,
    limit: 9,
    delimiter: "",
    read: "linearizable",
    timeoutMs: 5_000,
  };
  await takesAtMost(2 * HEDGED_MS, cluster.replica(2).list(page));
  assert.equal((await cluster.replica(2).instance(instance - 1)).value, "nop");
});

test("74c: a hedge takes over from a recovery whose coordinator has failed", async (t) => {
  const { cluster, faults, sent, stall } = await observed(t, { limits: { recoverAfterMs: 1_000 } });
  await stall();
  faults.push(({ from, kind }) => from === 3 && kind === "recover" && "replyLost");
  void codeOf(cluster.replica(3).recover(sent.find(({ kind }) => kind === "preAccept").id, 1_000));
  await sleep(5);
  await cluster.process(3).kill();
  assert.equal(await takesAtMost(3 * HEDGED_MS, cluster.read(2, "k")), "stalled");
});

test("72a: an owner without a quorum resubmits a write only when it has one again", async (t) => {
  const { cluster, faults, sent } = await observed(t);
  faults.push(({ from }) => from === 1 && "lost");
  const write = codeOf(cluster.propose(1, set("k", "v"), 20_000));
  await sleep(cluster.limits.quorumLostMs + 100);
  const proposed = () => [
    ...new Set(sent.filter(({ kind }) => kind === "preAccept").map(({ id }) => id)),
  ];
  const [first] = proposed();
  await cluster.replica(2).recover(first, 1_000);
  await sleep(1_000);
  assert.deepEqual(
    [(await cluster.replica(1).instance(first)).value, proposed()],
    ["nop", [first]],
  );
  faults.length = 0;
  assert.deepEqual([await write, await cluster.read(2, "k")], ["none", "v"]);
});

test("72: contended writes without a fault cause no hedge, also with a distant voter", async (t) => {
  const { cluster, faults, count } = await observed(t, { datacenters: 5 });
  faults.push(({ from, to }) => (from === 5 || to === 5 ? 200 : 20));
  await sleep(8_000);
  const writer = async (id) => {
    for (let i = 0; i < 4; i++) await cluster.propose(id, set("k", "v"));
  };
  await Promise.all([...[1, 3, 5].map(writer), sleep(300).then(() => cluster.read(2, "k"))]);
  assert.deepEqual([count(FETCHES), count(RECOVERIES)], [0, 0]);
});

test("73: commits travel around a cut link, and only the first one waits for the hedge delay", async (t) => {
  const { cluster, sent } = await observed(t);
  cut(cluster, 1, 2);
  for (let i = 0; i < 12; i++) {
    await cluster.propose(1, set("k", `${i}`));
    assert.equal(await takesAtMost(i === 0 ? HEDGED_MS : 40, cluster.read(2, "k")), `${i}`);
    await sleep(300);
  }
  assert.ok(!sent.some(({ kind }) => kind === "recover"));
});

test("73: fetches around a cut link do not starve the catch-up, whose pages may take longer", async (t) => {
  const { cluster, faults } = await observed(t);
  cut(cluster, 1, 2);
  faults.push(({ kind }) => kind === "downloadInstances" && 700);
  await sleep(2_000);
  const reads = [];
  for (let i = 0; i < 30; i++) {
    await cluster.propose(1, set(`unread/${i}`, "v"));
    await cluster.propose(1, set("k", "v"));
    reads.push(codeOf(cluster.read(2, "k", 4_000)));
    await sleep(300);
  }
  assert.deepEqual(new Set(await Promise.all(reads)), new Set(["none"]));
});

test("73: a learner fetches around a cut link too", async (t) => {
  const { cluster } = await observed(t, { datacenters: 4, voters: 3 });
  await cluster.join(4);
  await sleep(2_000);
  cut(cluster, 1, 4);
  await cluster.propose(1, set("k", "first"));
  await cluster.propose(2, set("k", "second"));
  await sleep(HEDGED_MS);
  assert.equal(await cluster.local(4, "k"), "second");
});

test("72: an owner fetches its own instance if the Commit of a hedge does not reach it", async (t) => {
  const { cluster, faults, hedgesAfterRead } = await observed(t);
  faults.push(
    ({ from, to, kind }) => from === 1 && kind === "preAccept" && (to === 3 ? 130 : "replyLost"),
  );
  faults.push(
    ({ from, kind }) => from === 2 && ((kind === "accept" && 50) || (kind === "commit" && "lost")),
  );
  const write = cluster.propose(1, set("k", "v"));
  await sleep(5);
  await Promise.all([takesAtMost(2 * HEDGED_MS, write), hedgesAfterRead(0)]);
});

test("72: an owner also fetches a preempted instance that began to block while it was leading it", async (t) => {
  const { cluster, faults } = await observed(t);
  faults.push(
    ({ from, to, kind }) => from === 1 && kind === "preAccept" && (to === 3 ? 130 : "replyLost"),
  );
  const write = cluster.propose(1, set("k", "v"));
  await sleep(5);
  void codeOf(cluster.propose(2, set("k", "dependent")));
  await sleep(20);
  faults.push(
    ({ from, to, kind }) =>
      from === 2 && ((kind === "accept" && 50) || (kind === "commit" && to === 1 && "lost")),
  );
  await takesAtMost(2 * HEDGED_MS, write);
});

test("74: two servers of a datacenter take one ballot between them", async (t) => {
  let writeMs = 0;
  const store = (real) => ({
    ...real,
    transact: (...given) => sleep(writeMs).then(() => real.transact(...given)),
  });
  const { cluster, sent, faults, stall } = await observed(t, { server: { store } });
  const second = await cluster.start(2, { store });
  await sleep(1_200);
  await stall();
  // Both read the record before either has written its ballot.
  writeMs = 30;
  faults.push(({ kind }) => kind === "recover" && 20);
  const reads = [
    cluster.read(2, "k"),
    second.replica.read("k", "linearizable", 5_000).then(textOf),
  ];
  assert.deepEqual(await takesAtMost(500, Promise.all(reads)), ["stalled", "stalled"]);
  assert.deepEqual(
    sent.filter(({ kind }) => kind === "recover").map(({ ballot }) => ballot.counter),
    [1],
  );
});

test("72: a Commit that arrives at the other server causes no hedge", async (t) => {
  const { cluster, faults, count, hedgesAfterRead } = await observed(t, {
    limits: { outcomePollMs: 400, hedgeConflictPollMs: 400, sweepEveryMs: 5_000 },
  });
  await cluster.start(2);
  await sleep(1_200);
  faults.push(({ kind }) => kind === "commit" && 50);
  await cluster.propose(1, set("k", "v"));
  assert.deepEqual([await hedgesAfterRead(500), count(FETCHES)], [0, 0]);
});

for (const fate of ["lost", "replyLost"])
  test(`74: a server dies while its datacenter keeps responding, and its PreAccept is ${fate}`, async (t) => {
    const { cluster, faults } = await observed(t);
    await cluster.start(1);
    await sleep(1_200);
    faults.push(({ from, kind }) => from === 1 && kind === "preAccept" && fate);
    void codeOf(cluster.propose(1, set("k", "abandoned")));
    await sleep(5);
    await cluster.process(1).kill();
    await takesAtMost(HEDGED_MS + 20, cluster.propose(2, set("k", "v")));
  });

test("74a: the writes of a region that is near only one of five voters finish while that voter reads them", async (t) => {
  const { cluster, sent, faults, count } = await observed(t, { datacenters: 5 });
  faults.push(({ from, to }) => ([from, to].includes(5) && ![from, to].includes(2) ? 400 : 20));
  await sleep(3_000);
  for (const value of ["first", "second", TOO_LARGE]) {
    const write = cluster.propose(5, set("k", value));
    await Promise.all([takesAtMost(450, write), sleep(30).then(() => cluster.read(2, "k"))]);
    await sleep(500);
  }
  assert.equal(count(RECOVERIES), 2);
  assert.ok(!sent.some(({ value }) => value === "nop"));
});

test("74a: a large payload is neither fetched nor recovered until its owner is silent", async (t) => {
  const { cluster, count, stall, hedgesAfterRead } = await observed(t);
  await stall("k", TOO_LARGE);
  await stall("medium", "x".repeat(200_000));
  void codeOf(cluster.read(2, "medium"));
  assert.deepEqual([await hedgesAfterRead(700), count(FETCHES)], [0, 0]);
  await until("the smaller one has had its transfer time", () => count(RECOVERIES) === 1);
  assert.equal(await hedgesAfterRead(400), 1);
  await cluster.process(1).kill();
  assert.equal(await hedgesAfterRead(650), 2);
});

test("74a: only the sweep keeps loading a large payload that is left to its owner", async (t) => {
  const loads = [];
  const store = (real) => ({
    ...real,
    read: (kind, names) => real.read(kind, names).finally(() => loads.push(...names)),
  });
  const { cluster, sent, stall } = await observed(t, {
    server: { store },
    limits: { progressEveryMs: 5_000 },
  });
  await stall("k", TOO_LARGE);
  const large = instanceName(sent.find(({ kind }) => kind === "preAccept").id);
  void codeOf(cluster.propose(3, set("k", "v")));
  await sleep(400);
  loads.length = 0;
  await sleep(1_000);
  const times = loads.filter((name) => name === large).length;
  assert.ok(times > 0 && times <= 5, `it was loaded ${times} times`);
});

test("74a: an unknown payload is left to a responding owner, also by a server that gets none of its requests", async (t) => {
  const { cluster, faults, hedgesAfterRead } = await observed(t);
  await cluster.start(2);
  await sleep(2 * cluster.limits.quorumLostMs);
  faults.push(({ from, kind }) => from === 1 && kind === "preAccept" && 1_200);
  const write = cluster.propose(1, set("k", "v"));
  await sleep(5);
  assert.deepEqual([await hedgesAfterRead(1_300), (await write).path], [0, "fast"]);
});

for (const cause of [
  "a distant voter delays each round of heartbeats",
  "the other server gets most of its requests",
])
  test(`72a: a payload in transit is left to its owner although ${cause}`, async (t) => {
    const { cluster, faults, hedgesAfterRead } = await observed(t);
    faults.push(({ from, kind }) => from === 1 && kind === "preAccept" && 1_700);
    if (cause.includes("distant")) faults.push(({ from, to }) => [from, to].includes(3) && 300);
    else await cluster.start(2);
    await sleep(4_000);
    await cluster
      .replica(2)
      .handle({ header: cluster.replica(1).header(2), requests: [{ kind: "healthCheck" }] });
    const write = codeOf(cluster.propose(1, set("k", "v"), 8_000));
    await sleep(5);
    assert.deepEqual([await hedgesAfterRead(1_800), await write], [0, "none"]);
  });

test("72a: an owner that responds but cannot send is silent", async (t) => {
  const { cluster, faults } = await observed(t);
  faults.push(({ from }) => from === 1 && "lost");
  await sleep(650);
  void codeOf(cluster.propose(1, set("k", "v")));
  await sleep(5);
  assert.equal(await takesAtMost(HEDGED_MS, cluster.read(2, "k")), null);
});

test("74b: all blocking instances of an owner are recovered together, and its others are left to it", async (t) => {
  const { cluster, faults, count, stall } = await observed(t);
  faults.push(({ from, kind }) => from === 2 && kind === "commit" && "lost");
  for (let i = 0; i < 20; i++) await stall();
  await stall("other");
  await takesAtMost(HEDGED_MS, cluster.propose(2, set("k", "v")));
  assert.equal(count(RECOVERIES), 20);
});

const missesCommits = ({ from, to, kind }) =>
  ((to === 2 && kind === "commit") || (from === 2 && kind === "downloadInstances")) && "lost";

for (const state of ["is more than a page behind", "catches up after a restart"])
  test(`75: a process does not hedge while it ${state}`, async (t) => {
    const { cluster, faults, restart, stall, hedgesAfterRead } = await observed(t);
    faults.push(missesCommits);
    for (let i = 0; i < 4; i++) await cluster.propose(1, set(`other/${i}`, "v"));
    await sleep(700);
    if (state.includes("restart")) await restart();
    else Object.assign(cluster.limits, { pageEntriesMax: 3, ...backlogLimits(3) });
    await stall();
    assert.equal(await hedgesAfterRead(500), 0);
  });

test("75: a process does not hedge while it drains an epoch, and does again in the next one", async (t) => {
  const { cluster, faults, count, stall, hedgesAfterRead } = await observed(t, { datacenters: 4 });
  faults.push(({ kind }) => kind === "recover" && "lost");
  await stall("other");
  cluster.limits.stalledAfterMs = 0;
  const changed = cluster.replica(3).changeVoters([1, 2, 3], { timeoutMs: 15_000 });
  await sleep(1_000);
  assert.deepEqual([count(FETCHES), count(RECOVERIES)], [0, 0]);
  faults.length = 0;
  await changed;
  await sleep(5_000);
  await stall();
  assert.equal(await hedgesAfterRead(HEDGED_MS), 1);
});

test("76: an overloaded process hedges only a silent owner", async (t) => {
  const { cluster, count, stall, hedgesAfterRead } = await observed(t, { busyShare: () => 0.9 });
  await stall();
  assert.deepEqual([await hedgesAfterRead(800), count(FETCHES)], [0, 0]);
  await cluster.process(1).kill();
  assert.equal(await hedgesAfterRead(950), 1);
});

test("76: if the third voter has just failed, a hedge includes the owner", async (t) => {
  const { cluster, stall } = await observed(t);
  await stall();
  await cluster.process(3).kill();
  assert.equal(await takesAtMost(2 * HEDGED_MS, cluster.read(2, "k")), "stalled");
});
