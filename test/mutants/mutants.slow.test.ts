/** Two of the mutants that `npm run mutants` plants, as a test of that command's parts. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { hunt } from "./hunt.ts";
import { mutants } from "./list.ts";
import type { Mutant } from "./mutant.ts";

describe("a mistake is caught, and the same tests pass without it", { concurrency: 2 }, () => {
  for (const name of ["no Validate", "the odd formula for even sizes"]) {
    test(name, async () => {
      const mutant = mutants.find((each) => each.name === name) as Mutant;
      const options = { tests: mutant.tests, seedsSeconds: 0 };
      const [planted, clean] = [await hunt(mutant, options), await hunt(null, options)];
      assert.notEqual(planted.test, null);
      assert.equal(clean.test, null);
    });
  }
});
