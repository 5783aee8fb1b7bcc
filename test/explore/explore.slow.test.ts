/**
 * The shipped acceptor, owner and recovery, in every order of messages, losses and crashes that
 * small bounds allow.
 */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { slowSeed } from "../support/seed.ts";
import { bounds, walked } from "./bounds.ts";
import { explore } from "./explorer.ts";
import { linesOf, linesOfWalks } from "./report.ts";
import { conflicting } from "./setup.ts";
import { walk } from "./walks.ts";

const STATES_OF_LARGE_BOUND = 40_000;
const WALKS = 50;
const secondsMax = Number.POSITIVE_INFINITY;

describe("no interleaving breaks an invariant", () => {
  const met = new Set<string>();
  for (const { bound, isSmall } of bounds) {
    test(bound.name, (t) => {
      const report = explore(bound, {
        statesMax: isSmall ? 1e7 : STATES_OF_LARGE_BOUND,
        secondsMax,
      });
      t.diagnostic(linesOf(report)[0] ?? "");
      for (const each of report.met) met.add(each);
      assert.equal(report.violation, null, linesOf(report).join("\n"));
      if (isSmall) assert.ok(report.exhausted);
      // A single command never takes the slow path.
      if (isSmall)
        assert.equal(
          report.voterCommits > 0,
          bound.n === 3 && bound.commands.length > 1,
          "whether step 24a applied",
        );
    });
  }

  test("every kind of outcome was reached", () => {
    const kinds = [
      "Nop committed",
      "Nop recovered",
      "fast commit",
      "rule k",
      "rule l while recovering",
      "rule l while waiting",
      "slow path",
      "validation",
      "value committed",
      "value recovered",
      "waiting",
    ];
    assert.deepEqual([...met].sort(), kinds);
  });
});

describe("no random walk breaks an invariant", () => {
  for (const bound of walked) {
    test(`${bound.name}, SEED=${slowSeed}`, (t) => {
      const result = walk(bound, { seed: slowSeed, walksMax: WALKS, secondsMax });
      t.diagnostic(linesOfWalks(result)[0] ?? "");
      assert.equal(result.violation, null, linesOfWalks(result).join("\n"));
    });
  }
});

test("walks with five voters reach rule k, and rule l at every stage of a recovery", () => {
  const result = walk(conflicting(5, [2, 2], { votesFirst: true }), {
    seed: 1,
    walksMax: 300,
    secondsMax,
  });
  assert.equal(result.violation, null, linesOfWalks(result).join("\n"));
  const rules = result.met.filter((each) => each.startsWith("rule "));
  assert.deepEqual(rules, [
    "rule k",
    "rule l while recovering",
    "rule l while validating",
    "rule l while waiting",
  ]);
});
