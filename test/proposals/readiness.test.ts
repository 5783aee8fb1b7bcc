/** When a replica is ready after an absence: PROPOSAL 71. */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { backlogLimits } from "../../sim/limits.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { codeOf, formed, type MemoryCluster, set, until } from "../support/virtual-cluster.ts";

const problemsOf = (cluster: MemoryCluster, datacenter = 3) =>
  cluster.replica(datacenter).report().problems.join("; ");
const untilReady = (cluster: MemoryCluster, datacenter = 3) =>
  until("it is ready", () => problemsOf(cluster, datacenter) === "");
const untilBehind = (cluster: MemoryCluster, count: number) =>
  until(`it is ${count} behind`, () =>
    problemsOf(cluster).includes(`yet to execute ${count} instances`),
  );
const losePages = (cluster: MemoryCluster) =>
  cluster.intercept(({ request }) => (request.kind === "downloadInstances" ? "lost" : "deliver"));

/** Writes at datacenter 1, and waits until it has stopped retrying the Commits. */
async function write(cluster: MemoryCluster, count: number): Promise<void> {
  for (let i = 1; i <= count; i++) await cluster.propose(1, set("k", `${i}`));
  await virtualClock.sleep(5_000);
}

/**
 * Polls without a gap in which a message could arrive.
 * @returns the local value at the first moment of readiness
 */
async function valueWhenReady(cluster: MemoryCluster): Promise<string | null> {
  for (let ms = 0; ms < 10_000; ms++) {
    if (problemsOf(cluster) === "") return cluster.local(3, "k");
    await virtualClock.sleep(1);
  }
  assert.fail(problemsOf(cluster));
}

for (const absence of ["a restart", "a partition"])
  test(`after ${absence}, a replica is ready only once it has executed what it missed, and logs the catch-up`, async (t) => {
    const cluster = await formed(t);
    cluster.isolate(3);
    await write(cluster, 3);
    if (absence === "a restart")
      await cluster
        .process(3)
        .kill()
        .then(() => cluster.start(3));
    // The server's logger reads the report for each line.
    const { infos, replica } = cluster.process(3);
    infos.push = (line) => Array.prototype.push.call(infos, `${replica.report().status}: ${line}`);
    cluster.heal();
    assert.equal(await valueWhenReady(cluster), "3");
    assert.deepEqual(
      cluster
        .process(3)
        .infos.join()
        .match(/is catching up|has caught up/g),
      ["is catching up", "has caught up"],
    );
  });

/**
 * Datacenter 3 is paused with a sync in flight to each peer. Its timers and those replies wait for
 * `resume`.
 */
async function pausedCluster(t: TestContext, stopsMonotonicClock: boolean) {
  let resolve = () => {};
  const resumed = new Promise<void>((done) => {
    resolve = done;
  });
  t.after(() => resolve());
  const cluster = await formed(t);
  let isPausing = false;
  let held = 0;
  let pausedMs = Infinity;
  let skippedMs = 0;
  const clocks = {
    monotonicMs: () => virtualClock.monotonicMs() - skippedMs,
    sleep: (ms, signal) =>
      virtualClock.sleep(ms, signal).then(() => (held > 0 ? resumed : undefined)),
  };
  const peers = (real) => ({
    ...real,
    async request(...input) {
      const response = await real.request(...input);
      if (!isPausing) return response;
      held++;
      pausedMs = Math.min(pausedMs, virtualClock.monotonicMs());
      return resumed.then(() => response);
    },
  });
  await cluster.process(3).stop();
  await cluster.start(3, { clocks, peers });
  await untilReady(cluster);
  isPausing = true;
  await until("both replies are held", () => held === 2);
  cluster.isolate(3);
  const resume = () => {
    if (stopsMonotonicClock) skippedMs = virtualClock.monotonicMs() - pausedMs;
    cluster.heal();
    resolve();
  };
  return { cluster, resume };
}

for (const absence of ["a process pause", "a suspend"])
  for (const first of ["a probe", "a stale reply"])
    test(`after ${absence}, a replica is not ready before it has caught up, if ${first} comes first`, async (t) => {
      const { cluster, resume } = await pausedCluster(t, absence === "a suspend");
      await write(cluster, 3);
      resume();
      if (first === "a stale reply") await virtualClock.sleep(0);
      assert.match(problemsOf(cluster), /yet to execute what it may have missed/);
      assert.equal(await valueWhenReady(cluster), "3");
    });

test("a step of the wall clock is no absence", async (t) => {
  let aheadMs = 0;
  const cluster = await formed(t, { wallMs: () => virtualClock.wallMs() + aheadMs });
  aheadMs = 30_000;
  assert.equal(problemsOf(cluster), "");
});

test("a returning replica refuses requests only while more than a page is left, and votes meanwhile", async (t) => {
  const cluster = await formed(t, { limits: { pageEntriesMax: 4, ...backlogLimits(4) } });
  cluster.isolate(3);
  await write(cluster, 5);
  losePages(cluster);
  cluster.heal();
  await untilBehind(cluster, 5);
  assert.deepEqual(
    [await codeOf(cluster.propose(3, set("a", "1"))), await codeOf(cluster.read(3, "a"))],
    ["notReady", "notReady"],
  );
  await cluster.process(2).kill();
  await cluster.propose(1, set("b", "1"));
  Object.assign(cluster.limits, { pageEntriesMax: 5, ...backlogLimits(5) });
  assert.equal(await codeOf(cluster.propose(3, set("a", "1"))), "none");
});

test("a replica that keeps its quorum stays ready while a peer that is ahead of it flaps", async (t) => {
  const cluster = await formed(t);
  losePages(cluster);
  for (let round = 0; round < 2; round++) {
    cluster.partition(1, 3);
    await write(cluster, 2);
    cluster.heal();
    for (let ms = 0; ms < 3_000; ms += 20) {
      assert.equal([1, 2, 3].map((datacenter) => problemsOf(cluster, datacenter)).join(""), "");
      await virtualClock.sleep(20);
    }
  }
  assert.equal(await cluster.replica(3).lag(), 4);
});

test("71a: a majority becomes ready after it loses the only peer that had executed more", async (t) => {
  const cluster = await formed(t);
  cluster.isolate(3);
  cluster.intercept(({ request }) =>
    ["sync", "preAccept"].includes(request.kind) ? "deliver" : "lost",
  );
  await write(cluster, 1);
  cluster.heal();
  await untilBehind(cluster, 1);
  await cluster.process(1).kill();
  await untilReady(cluster);
  cluster.intercept(null);
  assert.equal(await cluster.read(3, "k"), "1");
});

test("71a: a replica does not wait for instances that no reachable peer can serve", async (t) => {
  const cluster = await formed(t);
  cluster.isolate(3);
  await write(cluster, 1);
  await cluster.process(1).kill();
  await cluster.process(2).stop();
  // As after a snapshot, datacenter 2 has the effects without the log.
  const { records } = cluster.datacenter(2).disk;
  for (const name of records.keys()) if (name.startsWith("i:")) records.delete(name);
  await cluster.start(2);
  cluster.heal();
  await untilReady(cluster);
  assert.equal(await cluster.replica(3).lag(), 1);
});

for (const [later, problem] of [
  [5, /yet to execute 5 instances/],
  [7, /^$/],
] as const)
  test(`71b: after 12 missed instances, a replica ${later === 5 ? "waits" : "does not wait"} for ${later} later ones`, async (t) => {
    const cluster = await formed(t, { limits: { pageEntriesMax: 4, ...backlogLimits(4) } });
    cluster.isolate(3);
    await write(cluster, 12);
    const [{ executed }] = await cluster.process(1).store.read("progress", [""]);
    await cluster.process(3).kill();
    let servedUpTo = 0;
    const peers = (real) => ({
      ...real,
      async request(to, request, options) {
        if (request.kind !== "downloadInstances") return real.request(to, request, options);
        const [{ replica, from }] = request.ranges;
        if (from > servedUpTo) throw new Error("the page is lost");
        return real.request(to, { ...request, ranges: [{ replica, from, to: from }] }, options);
      },
    });
    cluster.intercept(({ from, to, request }) =>
      (to === 3 && request.kind !== "sync") || (from === 3 && request.kind === "recover")
        ? "lost"
        : "deliver",
    );
    cluster.heal();
    await cluster.start(3, { peers });
    await untilBehind(cluster, 12);
    await write(cluster, later);
    servedUpTo = executed[0][1];
    await until("the first round is over", async () => (await cluster.replica(3).lag()) === later);
    assert.match(problemsOf(cluster), problem);
  });
