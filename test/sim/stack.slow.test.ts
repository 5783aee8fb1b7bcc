/** A few seeds of the whole-stack campaign. `npm run faults -- stack` runs more. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { runMemorySeed } from "../faults/stack/sim/memory.ts";
import { runStackSeed } from "../faults/stack/sim/run.ts";
import { createTally } from "../faults/stack/tally.ts";
import { slowSeed } from "../support/seed.ts";

for (let seed = slowSeed; seed < slowSeed + 4; seed++) {
  test(`npm run faults -- stack --seeds 1 --from ${seed}`, async () => {
    assert.equal((await runStackSeed(seed, () => {})).violation, null);
  });
}

test("a datacenter joins after a long partition has left many records", async () => {
  assert.equal((await runStackSeed(114_000_123, () => {})).violation, null);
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
