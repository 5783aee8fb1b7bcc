/**
 * A short exploration of the shipped acceptor, owner and recovery. explore.slow.test.ts covers
 * every bound.
 */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { seed } from "../support/seed.ts";
import { explore } from "./explorer.ts";
import { linesOf, linesOfWalks } from "./report.ts";
import { conflicting } from "./setup.ts";
import { walk } from "./walks.ts";

const secondsMax = Number.POSITIVE_INFINITY;

describe("no interleaving breaks an invariant", () => {
  for (const { bound, exhausted } of [
    { bound: conflicting(3, [1]), exhausted: true },
    { bound: conflicting(4, [1]), exhausted: true },
    { bound: conflicting(3, [1, 1]), exhausted: false },
  ]) {
    test(bound.name, () => {
      const report = explore(bound, { statesMax: 3_000, secondsMax });
      assert.equal(report.violation, null, linesOf(report).join("\n"));
      assert.equal(report.exhausted, exhausted);
      assert.equal(
        report.voterCommits > 0,
        bound.commands.length > 1,
        "step 24a applies once two commands conflict",
      );
    });
  }
});

describe("no random walk breaks an invariant", () => {
  for (const bound of [conflicting(3, [2, 2]), conflicting(5, [1, 1])]) {
    test(`${bound.name}, SEED=${seed}`, () => {
      const result = walk(bound, { seed, walksMax: 10, secondsMax });
      assert.equal(result.violation, null, linesOfWalks(result).join("\n"));
      assert.ok(result.ends.values + result.ends.nops > 0, "no walk reached a commit");
    });
  }
});
