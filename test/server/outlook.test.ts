/**
 * The lag, the progress and the time left that real replicas report, compared with what then
 * happens in virtual time.
 */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { Registry } from "prom-client";
import { describeStep } from "../../admin/health/change-steps.ts";
import { assessLag, describeLag, isFallingBehind } from "../../admin/health/lag.ts";
import { createStop } from "../../proposals/stop.ts";
import { createContentsEstimator } from "../../server/store/contents.ts";
import { addOutlookGauges } from "../../server/telemetry/outlook.ts";
import { trackReplication } from "../../server/telemetry/replication.ts";
import { backlogLimits } from "../../sim/limits.ts";
import { noLog } from "../support/log.ts";
import { virtualClock as clock } from "../support/virtual-clock.ts";
import { formed, set } from "../support/virtual-cluster.ts";
import { untilOn } from "../support/wait.ts";

const until = async (what: string, isMet: () => boolean) =>
  untilOn(clock, 300_000)(what, () => clock.sleep(250).then(isMet));

async function observed(t: TestContext, options: Parameters<typeof formed>[1] = {}) {
  const stop = createStop();
  t.after(() => stop.abort());
  const cluster = await formed(t, options);
  const trackers = [1, 2, 3].map((id) => {
    const { replica, store } = cluster.process(id);
    return {
      id,
      replica,
      latest: trackReplication(
        { clock, log: noLog, signal: stop.signal, report: replica.report, store },
        1_000,
      ),
    };
  });
  const reports = () =>
    trackers.map(({ id, replica, latest }) => ({
      id,
      own: { peers: replica.report().peers, replication: latest() },
    }));
  const registry = new Registry();
  addOutlookGauges(registry, () => ({ contents: null, replication: trackers[0].latest() }));
  let written = 0;
  const write = () => cluster.propose(1, set(`key ${written++}`, "v".repeat(1_000)));
  return {
    cluster,
    write,
    lag: (id: number) => assessLag(id, reports()),
    scrape: () => registry.metrics(),
    async keepWriting() {
      while (!stop.signal.aborted) await Promise.allSettled([write(), clock.sleep(250)]);
    },
  };
}

/** An estimate can be one sample old. */
async function assertTakes(seconds: number, what: string, isDone: () => boolean): Promise<void> {
  const startMs = clock.monotonicMs();
  await until(what, isDone);
  const actual = (clock.monotonicMs() - startMs) / 1_000;
  assert.ok(
    actual > 5 && Math.abs(seconds - actual) < 2 + actual / 5,
    `${what} after ${actual} s, and not after ${seconds} s`,
  );
}

test("under load no member lags, and for an absent one the time until the log's bound is predicted", async (t) => {
  const { cluster, lag, keepWriting, scrape } = await observed(t, {
    limits: { logBytesMax: 160_000, leftBehindMs: 1_000 },
  });
  void keepWriting();
  await clock.sleep(3_000);
  assert.deepEqual([1, 2, 3].map(lag), [null, null, null]);
  const { epoch } = cluster.replica(1).report();
  cluster.isolate(3);
  await clock.sleep(13_000);
  assert.deepEqual([1, 2].map(lag), [null, null]);
  assert.match(
    describeLag(lag(3)),
    /^\d+ instances behind; the log reaches its bound in about \d+ s$/,
  );
  assert.match(
    await scrape(),
    /^epoxy_log_bound_bytes 160000$.*^epoxy_log_bound_remaining_seconds \d/ms,
  );
  await assertTakes(
    lag(3).secondsToBound,
    "the log is truncated",
    () => cluster.replica(1).report().epoch > epoch,
  );
  await until("it is known to need a snapshot", () => lag(3)?.state === "leftBehind");
  cluster.heal();
  await until(
    "it no longer lags",
    () => lag(3) === null && cluster.replica(3).report().problems.length === 0,
  );
});

test("a stalled catch-up is reported, and the end of a slow one is predicted", async (t) => {
  const { cluster, lag, write, scrape } = await observed(t, {
    limits: { pageEntriesMax: 2, ...backlogLimits(2) },
  });
  cluster.isolate(3);
  for (let i = 0; i < 160; i++) await write();
  await until("it is away", () => lag(3)?.state === "away");
  cluster.intercept(({ from, request }) =>
    from === 3 && request.kind !== "sync" ? 500 : "deliver",
  );
  cluster.heal();
  await clock.sleep(13_000);
  assert.match(
    describeLag(lag(3)),
    /^catching up, \d+ instances behind, [1-9]\d% done, [\d.]+ instances a second, about \d+ s left$/,
  );
  assert.match(
    await scrape(),
    /^epoxy_peer_catch_up_ratio\{peer="3"\} 0\.\d.*^epoxy_peer_catch_up_remaining_seconds\{peer="3"\} \d/ms,
  );
  await assertTakes(
    lag(3).secondsLeft,
    "it has caught up",
    () => cluster.replica(1).report().peers[1].lag === 0,
  );
  await until("it no longer lags", () => lag(3) === null);

  cluster.intercept(({ from, to, request }) =>
    (from === 3 || to === 3) && request.kind !== "sync" ? "lost" : "deliver",
  );
  await write();
  await until("the stall is reported", () => lag(3) !== null && isFallingBehind(lag(3)));
  assert.match(
    describeLag(lag(3)),
    /^not catching up, \d+ instances? behind, 0 instances a second/,
  );
});

test("the end of a snapshot is predicted", async (t) => {
  const { cluster, lag, write } = await observed(t, {
    voters: 2,
    limits: { snapshotPageEntries: 2 },
  });
  for (let i = 0; i < 30; i++) await write();
  cluster.intercept(({ request }) => (request.kind === "snapshotPage" ? 800 : "deliver"));
  const joined = cluster.join(3);
  await clock.sleep(6_000);
  assert.match(
    describeLag(lag(3)),
    /^receiving a snapshot, [1-5]\d% done, [\d.]+ records a second, about \d+ s left$/,
  );
  await assertTakes(
    lag(3).secondsLeft,
    "it has the snapshot",
    () => cluster.replica(3).report().epoch > 0,
  );
  await joined;
  await until("it no longer lags", () => lag(3) === null);
});

test("a snapshot counts as stalled only after a whole window without a record", async (t) => {
  const stop = createStop();
  t.after(() => stop.abort());
  const latest = trackReplication({
    clock,
    log: noLog,
    signal: stop.signal,
    report: () => ({ status: "learning", epoch: 0, executed: 0, peers: [], log: {} }),
    store: { summary: async () => ({ records: 80 }) },
  });
  const isStalledAfter = async (ms: number) => {
    await clock.sleep(ms);
    return isFallingBehind(assessLag(4, [{ id: 4, own: { replication: latest() } }]));
  };
  assert.deepEqual([await isStalledAfter(21_000), await isStalledAfter(60_000)], [false, true]);
});

test("an idle store is sampled every ten minutes and a growing one at once, and the parts add up to its size", async () => {
  let samples = 0;
  const parts = { log: 4e6, changeStream: 2e6, idempotency: 1e6, overhead: 0 };
  const sampleContents = async () => {
    samples++;
    return parts;
  };
  const { update, latest: contents } = createContentsEstimator({
    clock,
    log: noLog,
    store: { sampleContents },
    tombstoneBytes: () => 1e6,
  });
  for (let minute = 0; minute < 15; minute++) await update(10e6).then(() => clock.sleep(60_000));
  assert.deepEqual([samples, contents()], [2, { values: 2e6, tombstones: 1e6, ...parts }]);
  for (const usedBytes of [20e6, 4e6]) {
    await update(usedBytes);
    assert.equal(
      Object.values(contents()).reduce((sum, bytes) => sum + bytes),
      usedBytes,
    );
  }
});

test("a lag or a rate that is shown as 1 has the singular", () => {
  const lag = {
    state: "catchingUp",
    instances: 1,
    perSecond: 1.02,
    doneShare: null,
    secondsLeft: 1,
    secondsToBound: null,
  } as const;
  assert.equal(
    describeLag(lag),
    "catching up, 1 instance behind, 1 instance a second, about 1 s left",
  );
  assert.equal(
    describeStep({ name: "tokyo", code: "learning", stage: "learning", lag: 1, error: null }),
    "learning, 1 log entry behind",
  );
});
