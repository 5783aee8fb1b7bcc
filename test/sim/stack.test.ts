/**
 * One seed of the whole-stack campaign in the simulator. stack.slow.test.ts and
 * `npm run faults -- stack` run more.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { runStackSeed } from "../faults/stack/sim/run.ts";
import { createTally } from "../faults/stack/tally.ts";
import { seed } from "../support/seed.ts";

test(`the real client, routes and replicas keep their promises under faults: seed ${seed}`, async () => {
  const tally = createTally();
  assert.equal(
    (await runStackSeed(seed, tally.count)).violation,
    null,
    `npm run faults -- stack --seeds 1 --from ${seed} --trace`,
  );
  assert.ok(tally.of("history: ok") > 0, "no request succeeded");
});
