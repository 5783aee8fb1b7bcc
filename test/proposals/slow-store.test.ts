/** A voter whose store cannot keep up with the writes of the others (LATENCY 79). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { advisoriesOf } from "../../server/routes/health.ts";
import { memoryBackend } from "../../store/memory.ts";
import { createChecksumCodec } from "../../store/record-codec.ts";
import { createStore } from "../../store/transaction.ts";
import { standaloneContext } from "../support/standalone-context.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { codeOf, createMemoryCluster, set } from "../support/virtual-cluster.ts";

const keysPerSecond = (rate: number) => (puts) =>
  (1_000 * new Set(puts.map(({ name }) => name).filter((name) => name.startsWith("v:"))).size) /
  rate;

/** Three voters with round trips of 60 ms. A batch takes `slow.costMs` in the store of voter 3. */
async function withSlowVoter(t, limits = {}) {
  const slow = { costMs: (_puts) => 0, ignored: 0, waiting: 0, waitingMax: 0, waitMsMax: 0 };
  const count = (name) => {
    if (name === "epoxy_commits_ignored_total") slow.ignored++;
  };
  const meter = { count, observe() {} };
  const cluster = await createMemoryCluster({ datacenters: 3, limits });
  t.after(() => cluster.stop());
  await cluster.process(3).stop();
  await cluster.start(3, { name: "server 1", meter, store: () => slowStore(cluster, slow) });
  await cluster.form(3);
  cluster.intercept(() => 60);
  return { cluster, slow };
}

/** As in PostgreSQL, batches commit one at a time, and reads do not wait for them. */
function slowStore({ limits, formats, datacenter }, slow, processId = "slow") {
  const { disk } = datacenter(3);
  const backend = memoryBackend(disk, { processId });
  const commit = async (batch) => {
    await virtualClock.sleep(1 + slow.costMs(batch.transactions.flatMap(({ puts }) => puts)));
    return backend.commit(batch);
  };
  const codec = createChecksumCodec({ limits, formats });
  const batches = { batchesInFlightMax: 1, batchTransactionsMax: 512 };
  const options = { limits, codec, counter: disk.counter, ...batches };
  const store = createStore({ ...backend, commit }, options);
  const transact = (step, options) => {
    const startMs = virtualClock.monotonicMs();
    slow.waitingMax = Math.max(slow.waitingMax, ++slow.waiting);
    return store.transact(step, options).finally(() => {
      slow.waiting--;
      slow.waitMsMax = Math.max(slow.waitMsMax, virtualClock.monotonicMs() - startMs);
    });
  };
  return { ...store, transact };
}

let written = 0;
/**
 * Writes 640 keys a second, in ten rounds that the given voters share. With a hot key their
 * instances conflict, and take the slow path.
 * @returns how many proposals have succeeded when the time is up
 */
async function write(cluster, voters: number[], seconds: number, hot: string[] = []) {
  let succeeded = 0;
  for (let round = 0; round < 10 * seconds; round++, await virtualClock.sleep(100))
    for (const at of voters) {
      const keys = Array.from({ length: 64 / voters.length }, () => `k/${written++ % 20_000}`);
      const commands = [...hot, ...keys].map((key) => set(key, "x"));
      const request = { commands, idempotencyKey: null, timeoutMs: 10_000 };
      void codeOf(cluster.replica(at).propose(request)).then((code) => {
        if (code === "none") succeeded++;
      });
    }
  return succeeded;
}

const advisoriesAt = (cluster, at: number) =>
  advisoriesOf({}, cluster.replica(at).report()).map(({ code }) => code);

for (const [what, rate, hot] of [
  ["400 of 640 keys a second", 400, []],
  ["400 of 640 keys a second, with conflicts,", 400, ["hot"]],
  ["100 of 640 keys a second", 100, []],
])
  test(`79: a voter whose store takes ${what} votes when another one crashes`, async (t) => {
    const { cluster, slow } = await withSlowVoter(t);
    slow.costMs = keysPerSecond(rate);
    await write(cluster, [1, 2], 30, hot);
    Object.assign(slow, { waitingMax: 0, waitMsMax: 0 });
    await write(cluster, [1, 2], 30, hot);
    assert.deepEqual(
      [1, 2, 3].map((at) => advisoriesAt(cluster, at)),
      [[], [], ["storeTooSlow"]],
    );
    assert.ok(slow.ignored > 0, "the metric counts the ignored Commits");

    await cluster.process(2).kill();
    const succeeded = await write(cluster, [1], 30, hot);
    const figures = JSON.stringify({ succeeded, ...slow });
    t.diagnostic(figures);
    assert.ok(succeeded >= 270, figures);
    // The heartbeats keep the quorum, and the queue does not grow with the backlog.
    assert.ok(slow.waitMsMax < cluster.limits.quorumLostMs && slow.waitingMax < 150, figures);
  });

test("57: a store that needs 200 ms for each commit prunes as fast as it accepts instances", async (t) => {
  const { cluster, slow } = await withSlowVoter(t, { keepDecidedMs: 1_000 });
  slow.costMs = () => 200;
  for (let i = 0; i < 800; i++, await virtualClock.sleep(20))
    void codeOf(cluster.propose(1, set(`k${i}`, "x")));
  const names = [...cluster.datacenter(3).disk.records.keys()];
  const count = (prefix: string) => names.filter((name) => name.startsWith(prefix)).length;
  assert.ok(count("v:") > 700, `it has executed ${count("v:")} writes`);
  assert.ok(count("i:") < 400, `it keeps ${count("i:")} instances`);
});

test("79c: a slow voter sends its clients elsewhere, and catches up when the load ends", async (t) => {
  const { cluster, slow } = await withSlowVoter(t, { backlogMax: 50 });
  slow.costMs = keysPerSecond(400);
  await write(cluster, [1, 2], 15);
  const { problemCodes, problems } = cluster.replica(3).report();
  assert.deepEqual(problemCodes, ["catchingUp"]);
  assert.match(problems[0], /^this datacenter is behind and has yet to execute \d+ instances/);
  assert.equal(await codeOf(cluster.propose(3, set("own", "1"))), "notReady");

  await virtualClock.sleep(15_000 + cluster.limits.sheddingMs);
  assert.deepEqual([advisoriesAt(cluster, 3), cluster.replica(3).report().problems], [[], []]);
  const digest = (at: number) => cluster.process(at).store.digest();
  assert.deepEqual(await digest(3), await digest(1));
});

test("79c: a standby that backs off blames the slow store, not the other server", async (t) => {
  const { cluster, slow } = await withSlowVoter(t);
  const store = () => slowStore(cluster, slow, "standby");
  const { replica } = await cluster.start(3, { name: "server 2", hasPeerPort: false, store });
  await virtualClock.sleep(2 * cluster.limits.idleAfterMs);
  slow.costMs = (puts) => 200 + keysPerSecond(100)(puts);
  for (let second = 0; second < 40 && !replica.isBackingOff(); second++)
    await write(cluster, [1, 2], 1);
  assert.ok(replica.isBackingOff());
  assert.deepEqual(
    advisoriesOf({}, replica.report()).map(({ code }) => code),
    ["storeTooSlow"],
  );
});

test("79: a stall that is shorter than a peer's timeout makes a voter ignore nothing", async (t) => {
  const { cluster, slow } = await withSlowVoter(t);
  const stalls = [cluster.limits.peerTimeoutMs - 200];
  const load = write(cluster, [1, 2], 5);
  await virtualClock.sleep(1_000);
  slow.costMs = () => stalls.pop() ?? 0;
  await load;
  assert.deepEqual([stalls, slow.ignored, advisoriesAt(cluster, 3)], [[], 0, []]);
});

test("79a: after a long stall, a store with a high latency takes all Commits again", async (t) => {
  const { cluster, slow } = await withSlowVoter(t);
  const stalls = [2 * cluster.limits.peerTimeoutMs];
  slow.costMs = () => stalls.pop() ?? 1.2 * cluster.limits.sheddingWaitMs;
  await write(cluster, [1, 2], 5);
  assert.deepEqual(advisoriesAt(cluster, 3), ["storeTooSlow"]);
  await write(cluster, [1, 2], 75);
  assert.deepEqual(advisoriesAt(cluster, 3), []);
});

test("79: a pause of the process is not blamed on its store", () => {
  const { ctx, at } = standaloneContext();
  const hung = ctx.shedder.timed({ transact: (step) => new Promise(() => step()) });
  void hung.transact(() => {});
  const ignoresAfter = (ms: number) => {
    at.ms += ms;
    return ctx.shedder.ignoresCommit();
  };
  assert.deepEqual([0, 5_000, 900, 900, 900].map(ignoresAfter), [false, false, false, false, true]);
});

test("79: a voter whose disk takes the votes but not the Commits votes once an import ends", async (t) => {
  const { cluster, slow } = await withSlowVoter(t);
  // The values arrive at 1.2 MB a second, and a store writes about three times that.
  slow.costMs = (puts) => puts.reduce((sum, { bytes }) => sum + bytes.length, 0) / 2_400;
  const value = "x".repeat(120_000);
  for (let n = 0; n < 300; n++, await virtualClock.sleep(100))
    void codeOf(cluster.propose(1 + (n % 2), set(`large/${n}`, value), 10_000));
  await cluster.process(2).kill();
  const codes = [];
  for (let n = 0; n < 100; n++, await virtualClock.sleep(200))
    codes.push(codeOf(cluster.propose(1, set(`small/${n}`, "1"), 10_000)));
  const failed = (await Promise.all(codes)).filter((code) => code !== "none");
  assert.ok(failed.length <= 10, String(failed));
});
