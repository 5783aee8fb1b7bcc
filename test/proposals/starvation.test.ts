import assert from "node:assert/strict";
import { test } from "node:test";
import { createStarvationCheck } from "../../proposals/sync/starvation.ts";
import { defaultLimits as limits } from "../../protocol/limits.ts";

/** The verdicts of consecutive checks, at which each transaction has had so many conflicts. */
function verdicts(backlog: number, conflicts: number[]): boolean[] {
  const retrying = Array.from({ length: limits.starvedMin }, () => ({ conflicts: 0 }));
  let nowMs = 0;
  const ctx = {
    limits,
    clock: { monotonicMs: () => nowMs },
    store: { inProgress: () => ({ count: retrying.length, retrying }) },
    readiness: { knownBacklog: () => backlog },
    health: { all: new Map() },
    votingGuard: { loss: null },
  };
  const isStarving = createStarvationCheck(ctx, Infinity);
  return conflicts.map((count) => {
    nowMs += limits.backoffCheckMs;
    for (const transaction of retrying) transaction.conflicts = count;
    return isStarving();
  });
}

test("77a: a second conflict is starvation during a catch-up, but a first is not", () => {
  for (const backlog of [1, limits.backlogMax + 1])
    assert.deepEqual(verdicts(backlog, [1, 1, 2]), [false, false, true]);
  assert.deepEqual(verdicts(0, [1, 1, 2]), [false, false, false]);
});
