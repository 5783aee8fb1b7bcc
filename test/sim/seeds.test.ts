/** A few fixed seeds of the simulator. seeds.slow.test.ts runs more. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { replayCommand } from "../../sim/failure-report.ts";
import { runSeed } from "../../sim/run.ts";
import { seed as firstSeed } from "../support/seed.ts";

describe("no invariant is violated", () => {
  for (const seed of [firstSeed, firstSeed + 1, firstSeed + 2]) {
    test(`seed ${seed}`, async () => {
      const options = { seed, operations: 30 };
      assert.equal((await runSeed(options)).violation, null, replayCommand(options));
    });
  }
});
