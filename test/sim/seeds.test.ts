/** A few fixed seeds of the simulator, and the seeds that once failed. seeds.slow.test.ts runs fresh ones. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { runSeed } from "../../sim/run.ts";
import { replayCommand } from "../../sim/tell.ts";
import { seed as firstSeed } from "../support/seed.ts";

describe("no invariant is violated", () => {
  for (const seed of [firstSeed, firstSeed + 1, firstSeed + 2]) {
    test(`seed ${seed}`, async () => {
      const options = { seed, operations: 30 };
      assert.equal((await runSeed(options)).violation, null, replayCommand(options));
    });
  }
});

test("no clock is turned wrong while a server still takes its datacenter for the only voter", async () => {
  const { violation } = await runSeed({ seed: 66_000_148, replicas: 3, operations: 30, leases: true, forgetting: true });
  assert.equal(violation, null);
});

test("a holder that has died does not ask for its lease again", async () => {
  const { violation } = await runSeed({ seed: 68_003_746, replicas: 3, operations: 30, leases: true });
  assert.equal(violation, null);
});
