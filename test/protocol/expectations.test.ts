/**
 * Which states of a key meet an expectation: spec/KEYS.md. test/protocol/state-machine.test.ts has
 * those of format 1 of the cluster.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { defaultLimits as limits } from "../../protocol/limits.ts";
import { overlay } from "../../protocol/overlay.ts";
import { applyEntries } from "../../protocol/state-machine.ts";
import type { Expectation, KeyState } from "../../protocol/types.ts";
import { testView } from "../support/view.ts";
import { bytes, id, key } from "./arbitrary.ts";

const states: readonly (KeyState | null)[] = [
  { value: bytes("v"), version: 4 },
  { value: null, version: 5 },
  null,
];
const listed = (
  isListed: boolean,
  values: readonly (string | null)[],
  ...versions: readonly number[]
): Expectation => ({
  kind: "listed",
  isListed,
  values: values.map((value) => (value === null ? null : bytes(value))),
  versions,
});

/**
 * Whether a key with the value v at version 4 meets it, one that was deleted at version 5, and one
 * that was never written.
 */
const cases: readonly (readonly [name: string, expect: Expectation, met: readonly boolean[]])[] = [
  ["a negated null matches only an existing key", listed(false, [null]), [true, false, false]],
  [
    "a negated list of values matches an absent key, but not a listed value",
    listed(false, ["x", "v"]),
    [false, true, true],
  ],
  [
    "a negated list of versions matches an absent key, but not a listed version",
    listed(false, [], 0, 4, 5),
    [false, true, true],
  ],
  [
    "a list of versions matches only an existing key",
    listed(true, [], 0, 4, 5),
    [true, false, false],
  ],
  [
    "null with a list of versions matches an absent key or a listed version",
    listed(true, [null], 4),
    [true, true, true],
  ],
  ["an empty list matches nothing", listed(true, []), [false, false, false]],
];
for (const [name, expect, met] of cases) {
  test(name, () => {
    for (const [i, record] of states.entries()) {
      const view = overlay(
        testView(record === null ? [] : [{ kind: "value", id: key("k"), record }]),
      );
      const command = { kind: "checkAndSet", key: key("k"), expect, newValue: bytes("w") } as const;
      const [outcome] = applyEntries(
        view,
        id(1, 1),
        [{ commands: [command], idempotency: null }],
        limits,
      );
      const { value, version } = record ?? { value: null, version: 0 };
      const result = met[i]
        ? { kind: "written", version: version + 1 }
        : { kind: "expectedValueDoesNotMatch", current: value, version };
      assert.deepEqual(outcome, { kind: "results", results: [result] });
    }
  });
}
