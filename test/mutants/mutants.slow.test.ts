/** Two of the mutants that `npm run mutants` plants, as a test of that command's parts. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { hunt } from "./hunt.ts";
import { mutants } from "./list.ts";
import { type Mutant, mutant } from "./mutant.ts";

describe("a mutant is caught, and the same tests pass without it", { concurrency: 2 }, () => {
  for (const name of ["no Validate", "the odd formula for even sizes"]) {
    test(name, async () => {
      const chosen = mutants.find((each) => each.name === name) as Mutant;
      const options = { tests: chosen.tests, seedsSeconds: 0 };
      const planted = await hunt(chosen, options);
      const clean = await hunt(null, options);
      assert.notEqual(planted.test, null);
      assert.equal(clean.test, null);
    });
  }
});

describe("a mutant whose replacement text is invalid is broken, not caught", () => {
  const from = "return { n, f, e, slow: n - f, fast: n - e };";
  for (const [name, to, tests] of [
    ["an undefined name", "return noSuchName;", "protocol/sets"],
    ["an undefined name in a schedule", "return noSuchName;", "T03"],
    ["a syntax error", "return {;", "protocol/sets"],
  ] as const) {
    test(name, async () => {
      const invalid = mutant(name, "protocol/quorum.ts", from, to, tests);
      const result = await hunt(invalid, { tests: invalid.tests, seedsSeconds: 0 });
      assert.notEqual(result.broken, null);
      assert.equal(result.test, null);
    });
  }
});
