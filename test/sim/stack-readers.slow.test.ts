/**
 * A few actors of the whole-stack campaign at a higher rate, under the faults that expose their
 * bugs. The mutants show that they do.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { tune } from "../../sim/tuning.ts";
import { createWorld, pause } from "../../sim/world.ts";
import { connectAll, runRound } from "../faults/stack/campaign.ts";
import { simulate } from "../faults/stack/sim/run.ts";
import { createTally } from "../faults/stack/tally.ts";
import { createHoldings } from "../faults/stack/workload/holdings.ts";

/** Slow stores let writes overtake a scan, and short cuts lose single Commits. */
async function run(
  t,
  only: readonly string[],
  ms: number,
  expected: readonly string[],
  { limits = {}, storeMs = 30, faults = null, slowdown = 0.05 } = {},
): Promise<void> {
  const world = createWorld("readers");
  const tally = createTally();
  t.after(tune(world, { rng: null, keepsStacks: true }));
  const shape = { servers: 1, reconfigurations: 0, losses: 0, isAudited: true, count: tally.count };
  await simulate(world, shape, async (stack) => {
    Object.assign(world.limits, limits);
    const during = async () => {
      for (const datacenter of [1, 2, 3]) void stack.slowStore(datacenter, ms, storeMs);
      for (
        const endMs = world.schedule.nowMs() + ms;
        world.schedule.nowMs() < endMs;
        await pause(world, 100)
      )
        await stack.cutLinks([world.rng.shuffle([1, 2, 3]).slice(0, 2)], 100);
    };
    await runRound(stack, world.rng.fork("round"), {
      prefix: "",
      clients: connectAll(stack),
      holdings: createHoldings(stack),
      lock: "lock",
      keepBackup() {},
      during: faults === null ? during : () => faults(stack),
      slowdown,
      only,
    });
  });
  assert.equal(world.violation, null);
  for (const what of expected) assert.ok(tally.of(what) > 0, `no ${what}:\n${tally.describe()}`);
}

test("snapshots, watches, caches and backups have whole transactions, and consecutive writes in order", (t) =>
  run(t, ["transfers", "snapshots", "caches", "backups"], 75_000, [
    ...["a snapshot", "a watch after a snapshot", "a cache", "a backup"].map(
      (reader) => `state checked: ${reader}`,
    ),
    ...["transfer: ok", "move of a key: ok", "consecutive write", "snapshot: later page"],
  ]));

test("a snapshot has a key once, although it moves between the pages", (t) =>
  run(t, ["transfers", "snapshots"], 40_000, ["move of a key: ok", "snapshot: later page"], {
    slowdown: 0.01,
  }));

test("readers keep the order of writes that follow each other closely", (t) =>
  run(t, ["transfers", "snapshots", "caches"], 8_000, ["consecutive write"], { storeMs: 0 }));

test("default lists, counts and snapshots are linearizable", (t) =>
  run(t, ["history"], 90_000, [
    "history: ok",
    ...["list", "count", "snapshot"].map((kind) => `history ${kind}: ok`),
  ]));

test("watchers get every change or a gap while each datacenter in turn is partitioned", (t) =>
  run(t, ["watchers"], 0, ["watch: silence checked"], {
    slowdown: 1,
    async faults(stack) {
      for (const datacenter of [1, 2, 3]) {
        await stack.runtime.sleep(3_000);
        await stack.partition(datacenter, 30_000);
      }
    },
  }));

test("a backup that reads one key at a time is consistent", (t) =>
  run(t, ["transfers", "backups"], 40_000, ["state checked: a backup", "transfer: ok"], {
    limits: { pageBytesMax: 1 },
    slowdown: 0.01,
  }));

test("imports prune, rollbacks restore, and writes are audited", (t) =>
  run(
    t,
    ["deployments", "audited"],
    6_000,
    ["pruning import: ok", "rollback: ok", "audit: write found", "audit: hand-over found"],
    { storeMs: 10 },
  ));

test("a busy lock is served in order, and handed over only to ordered locks", (t) =>
  run(
    t,
    ["busy"],
    40_000,
    ["hand-over: to a client call", "hand-over: to a route call", "default lock: acquired"],
    { storeMs: 0, slowdown: 1 },
  ));

test("a semaphore keeps its limit, its tokens rise, and its checks guard transactions", (t) =>
  run(
    t,
    ["semaphore"],
    30_000,
    ["semaphore: full", "guarded transaction: applied", "guarded transaction: refused"],
    { storeMs: 0, slowdown: 0.2 },
  ));

test("registrations outlast deletes, revocations and the loss of the quorum", (t) =>
  run(t, ["registrations"], 0, ["registration: revoke ok", "registration: kept"], {
    slowdown: 0.5,
    async faults(stack) {
      await stack.runtime.sleep(10_000);
      await Promise.all([1, 2, 3].map((datacenter) => stack.partition(datacenter, 15_000)));
    },
  }));
