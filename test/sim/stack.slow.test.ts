/**
 * Enough fixed seeds of the whole-stack campaign to reach every kind of outcome.
 * `npm run faults -- stack` runs more.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { recoveryCounts } from "../../sim/coverage.ts";
import { runMemorySeed } from "../faults/stack/sim/memory.ts";
import { runStackSeed } from "../faults/stack/sim/run.ts";
import { createTally } from "../faults/stack/tally.ts";

test("the real client, routes and replicas keep their promises under faults", async () => {
  const tally = createTally();
  const outcomes = [
    "history: ok",
    "burst: fail",
    "burst: info",
    "deletePrefix: ok",
    "atomic move: ok",
    "paged move: ok",
    "undelete: a key is restored",
    "lock: handover",
    "lease: ended during an update",
    "cache: checked",
    "transfer: ok",
    "move of a key: ok",
    "consecutive write",
    "snapshot: later page",
    "state checked: a snapshot",
    "state checked: a watch after a snapshot",
    "state checked: a cache",
    "state checked: a backup",
    "pruning import: ok",
    "rollback: ok",
    "audit: write found",
    "bounded get: local",
    "hedge off: clients",
    "hedge reads: won",
    "hedge all: won",
    "hedge all: followed the winner",
    "fault: pause",
    "fault: full store",
    "outage: second fault during the resync",
    "outage: the member returned by itself",
    "fault: gateway pause",
    "fault: gateway crash",
    "consul history: ok",
    "consul query: change delivered",
    "consul lock: passed on after a lock-delay",
    "consul lock: passed on after an expiry",
    "consul write after a session's destroy",
    "consul write after a session's expiry",
    "consul: tombstone purged",
    "consul: restore checked",
    "fault: one-way partition",
    "fault: hanging store",
    "hedge: recovery",
    "hedge: fetch",
    "rule: k",
    "rule: l",
  ];
  const missing = () => outcomes.filter((what) => tally.of(what) === 0);
  // A change of timing changes which seed reaches a rare outcome. The rarest is in about one run
  // of six, such as seed 21. The further seeds run only until each outcome has occurred.
  const always = [1, 2, 3, 4, 5, 6, 7, 8, 21];
  const further = Array.from({ length: 32 }, (_, i) => 9 + i).filter((seed) => seed !== 21);
  for (const seed of [...always, ...further]) {
    if (!always.includes(seed) && missing().length === 0) break;
    const { violation, coverage } = await runStackSeed(seed, tally.count);
    assert.equal(violation, null, `npm run faults -- stack --seeds 1 --from ${seed} --trace`);
    for (const [name, times] of recoveryCounts(coverage.counts())) tally.count(name, times);
  }
  assert.deepEqual(missing(), [], "no run had these outcomes");
});

test("a seed of the whole stack is the same run each time", async () => {
  const first = await runStackSeed(2, () => {});
  const second = await runStackSeed(2, () => {});
  assert.equal(first.trace.hash(), second.trace.hash());
});

test("no collection in a server, gateway or client grows with finished work", async () => {
  const tally = createTally();
  assert.equal((await runMemorySeed(1, tally.count)).violation, null);
  assert.equal(tally.of("memory: checked"), 1);
});

for (const seed of [1845, 2029]) {
  test(`a snapshot transfer of several hundred pages has the time to finish: seed ${seed}`, async () => {
    assert.equal((await runStackSeed(seed, () => {})).violation, null);
  });
}

test("two voters serve writes again once the wrong clock of one is corrected: seed 300918", async () => {
  assert.equal((await runStackSeed(300918, () => {})).violation, null);
});
