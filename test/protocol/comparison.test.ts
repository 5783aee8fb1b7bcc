import assert from "node:assert/strict";
import { test } from "node:test";
import { judge } from "../../protocol/comparison.ts";

/**
 * Each member is written as its states in the rounds: a version and a letter for the value, or a
 * dash for no record.
 */
const cases = [
  ["a member that lags", ["2a 2a", "1a 2a"], []],
  ["two rounds, which prove nothing", ["1a 1a", "- -"], null],
  ["commuting adds in different orders", ["1a 3a 5a", "1b 3b 5b"], null],
  ["a record that came and went between two absences", ["- - -", "- 1a -"], []],
  ["a tombstone that is being purged", ["2a 2a -", "- - -"], []],
  ["a record that one member lacks", ["1a 1a 1a", "- - -", "1a 1a 1a"], ["2 missing"]],
  ["a record that one member has", ["1a 1a 1a", "- - -", "- - -"], ["1 extra"]],
  ["a tie", ["1a 1a 1a", "2a 2a 2a"], ["1 stale"]],
  ["a busy key whose versions began again", ["7a 8a 9a", "1a 2a 3a"], ["2 stale"]],
];

for (const [what, members, expected] of cases)
  test(`INTEGRITY 10: ${what}`, () => {
    const recordOf = (state) =>
      state === "-"
        ? null
        : { condition: "intact", version: Number(state[0]), hash: Number.parseInt(state, 16) };
    const readings = members.map((states, i) => ({
      replica: i + 1,
      rounds: states.split(" ").map(recordOf),
    }));
    assert.deepEqual(
      judge("k", readings)?.map(({ replica, kind }) => `${replica} ${kind}`) ?? null,
      expected,
    );
  });
