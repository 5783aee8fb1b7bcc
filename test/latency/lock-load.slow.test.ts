/** The throughput, fairness and cost of a contended lock, in regions with real round trips. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { createExclusion, type LockStage, onLockStage } from "./lock-stage.ts";
import { quantile } from "./scene.ts";

const sum = (numbers: readonly number[]) => numbers.reduce((total, each) => total + each, 0);
const withOptions = (options) => (client, work) => client.lock("job", options, work);

/** Counts the log entries that are proposed, except renewals. */
function countEntries({ cluster, replicaAt }: LockStage): () => number {
  const counts = new Map<string, number>();
  for (const { number } of cluster.datacenters) {
    const replica = replicaAt(number);
    const { handle } = replica;
    replica.handle = (envelope, ...rest) => {
      for (const { kind, id, payload } of envelope.requests) {
        if (kind !== "preAccept") continue;
        const entries = payload.entries.filter(({ commands }) => commands[0].kind !== "renewLease");
        counts.set(JSON.stringify(id), entries.length);
      }
      return handle(envelope, ...rest);
    };
  }
  return () => sum([...counts.values()]);
}

/** Runs a closed loop for each of these clients, which holds the lock for `holdMs` in each turn. */
async function compete(t, stage: LockStage, clients, take, given = {}) {
  const { holdMs = 10, warmMs = 3_000, forMs = 12_000 } = given;
  const { nowMs, sleep, rng } = stage;
  const [exclusively, entries] = [createExclusion(), countEntries(stage)];
  const [turns, handOvers] = [clients.map(() => 0), []];
  let [isMeasured, releasedMs, longestWaitMs] = [false, nowMs(), 0];
  const loops = clients.map(async (client, i: number) => {
    for (await sleep(1_000 * rng.next()); ; ) {
      const sinceMs = nowMs();
      const work = async (held) => {
        if (isMeasured) {
          turns[i]++;
          handOvers.push(nowMs() - releasedMs);
          longestWaitMs = Math.max(longestWaitMs, nowMs() - sinceMs);
        }
        await exclusively(held, () => sleep(holdMs));
        releasedMs = nowMs();
      };
      await take(client, work, i);
    }
  });
  await Promise.race([...loops, sleep(warmMs)]);
  const entriesBefore = entries();
  isMeasured = true;
  await Promise.race([...loops, given.meanwhile?.(), sleep(forMs)].filter(Boolean));
  const regions = stage.cluster.datacenters;
  const figures = {
    perSecond: (1_000 * sum(turns)) / forMs,
    shares: regions.map(
      (_, at) => sum(turns.filter((_, i) => i % regions.length === at)) / sum(turns),
    ),
    handOverP99Ms: quantile(handOvers, 0.99),
    longestPauseMs: Math.max(...handOvers, nowMs() - releasedMs),
    longestWaitMs,
    entriesPerTurn: (entries() - entriesBefore) / sum(turns),
  };
  const text = JSON.stringify(figures, (_, value) => value?.toFixed?.(2) ?? value);
  t.diagnostic(text);
  return { ...figures, turns, text };
}

function assertEqualShares({ shares, text }): void {
  for (const share of shares) assert.ok(Math.abs(share - 1 / shares.length) <= 0.03, text);
}

describe("closed loops", () => {
  for (const [kind, take, loops, perSecondMin, handOverMsMax] of [
    ["a lock", withOptions({}), 3, 5, 250],
    ["a lock", withOptions({}), 30, 5.5, 250],
    ["an ordered lock", withOptions({ ordered: true }), 30, 9.5, 160],
  ])
    test(`${kind} serves ${loops} of them in three regions equally, ${perSecondMin} times a second, with three entries for a turn`, (t) =>
      onLockStage({}, async (stage) => {
        const got = await compete(t, stage, stage.spread(loops), take);
        assertEqualShares(got);
        assert.ok(got.perSecond >= perSecondMin && got.handOverP99Ms <= handOverMsMax, got.text);
        assert.ok(got.entriesPerTurn <= 3.05, got.text);
      }));

  test("an ordered lock serves five regions equally, 5.5 times a second", (t) =>
    onLockStage({ voters: ["CA", "VA", "EU", "OR", "JP"] }, async (stage) => {
      const take = withOptions({ ordered: true });
      const got = await compete(t, stage, stage.spread(30), take);
      assertEqualShares(got);
      assert.ok(got.perSecond >= 5.5, got.text);
    }));

  test("an ordered lock in one region has 45 turns a second, even on saturated servers", (t) =>
    onLockStage({ voters: ["CA", "CA", "CA"], busyShare: 1 }, async (stage) => {
      const given = { holdMs: 10, warmMs: 1_000, forMs: 1_000 };
      const got = await compete(t, stage, stage.spread(9), withOptions({ ordered: true }), given);
      assert.ok(got.perSecond >= 45, got.text);
    }));

  test("a turn takes three entries with 300 waiters too", (t) =>
    onLockStage({}, async (stage) => {
      const clients = stage.spread(30);
      const loops = Array.from({ length: 300 }, (_, i) => clients[i % clients.length]);
      const take = withOptions({ ttlMs: 60_000 });
      const got = await compete(t, stage, loops, take, { forMs: 5_000 });
      assert.ok(got.entriesPerTurn <= 3.1 && got.perSecond >= 5, got.text);
    }));

  test("default and ordered loops of one lock get the same number of turns", (t) =>
    onLockStage({}, async (stage) => {
      const take = (client, work, i) => client.lock("job", { ordered: i < 6 }, work);
      const { turns } = await compete(t, stage, stage.spread(12), take, { forMs: 6_000 });
      assert.ok(Math.min(...turns) > 0 && Math.max(...turns) - Math.min(...turns) <= 1, `${turns}`);
    }));

  test("a hundred candidates lead in turn, with at most 250 ms between two leaders", (t) =>
    onLockStage({}, async (stage) => {
      const take = async (client, work) => {
        const leadership = await client.elect("job", "me");
        await work(leadership);
        await leadership.release();
      };
      const given = { holdMs: 1_000, forMs: 6_000 };
      const got = await compete(t, stage, stage.spread(100), take, given);
      assert.ok(sum(got.turns) >= 4 && Math.max(...got.turns) === 1, got.text);
      assert.ok(got.handOverP99Ms <= 250, got.text);
    }));

  test("no call for a busy semaphore keeps failing to skip the queue", (t) =>
    onLockStage({}, async (stage) => {
      const given = { holdMs: 100, warmMs: 1_000, forMs: 5_000 };
      const got = await compete(t, stage, stage.spread(36), withOptions({ limit: 18 }), given);
      assert.ok(Math.min(...got.turns) >= 3 && got.longestWaitMs <= 1_500, got.text);
    }));

  test("one client keeps all slots of a large semaphore busy", (t) =>
    onLockStage({}, async (stage) => {
      const given = { holdMs: 100, warmMs: 1_200, forMs: 1_000 };
      const loops = Array(40).fill(stage.ca);
      const got = await compete(t, stage, loops, withOptions({ limit: 20 }), given);
      assert.ok(got.perSecond >= 65, got.text);
    }));

  test("a lock keeps its pace with more waiters than its servers admit watchers", (t) =>
    onLockStage({ limits: { watchersMax: 3 } }, async (stage) => {
      const got = await compete(t, stage, stage.spread(30), withOptions({}), { forMs: 6_000 });
      assert.ok(got.perSecond >= 5.5, got.text);
    }));

  test("a frozen server, whose clients live, pauses a lock for less than 2 s", (t) =>
    onLockStage({}, async (stage) => {
      const meanwhile = () => {
        stage.serverAt(3).pausedUntilMs = stage.nowMs() + 60_000;
      };
      const got = await compete(t, stage, stage.spread(9), withOptions({}), { meanwhile });
      assert.ok(got.longestPauseMs < 2_000, got.text);
    }));
});

describe("40 arrivals a second", () => {
  for (const [kind, options, perSecondMin, skewMs = 0] of [
    ["a lock that they want for 2 s", { waitMs: 2_000 }, 5],
    ["an ordered lock that they want for 2 s", { waitMs: 2_000, ordered: true }, 5],
    ["a lock that they want for 400 ms", { waitMs: 400 }, 4.5],
    ["a lock, although a clock is 3 s fast", { waitMs: 2_000 }, 4.5, 3_000],
    ["a semaphore of 5", { waitMs: 2_000, limit: 5 }, 11],
  ])
    test(`get ${perSecondMin} turns a second of ${kind}`, (t) =>
      onLockStage({}, async ({ spread, cluster, rng, sleep, nowMs }) => {
        cluster.datacenters[2].wallSkewMs = skewMs;
        const [clients, exclusively, failures] = [spread(30), createExclusion(), new Set()];
        const fromMs = nowMs() + options.waitMs + 1_000;
        let served = 0;
        const work = (held) => {
          if (nowMs() >= fromMs) served++;
          return exclusively(held, () => sleep(options.limit ? 100 : 10));
        };
        while (nowMs() < fromMs + 4_000) {
          const call = rng.pick(clients).lock("job", options, work);
          call.catch(({ code }) => failures.add(code));
          await sleep((-1_000 * Math.log(1 - rng.next())) / 40);
        }
        t.diagnostic(`${served / 4} a second`);
        assert.deepEqual([...failures], ["held"]);
        assert.ok(served / 4 >= perSecondMin, `${served / 4} a second`);
      }));
});
