/** An add with limits: spec/KEYS.md. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { footprints, keyFootprint } from "../../protocol/conflict.ts";
import { defaultLimits as limits } from "../../protocol/limits.ts";
import { overlay } from "../../protocol/overlay.ts";
import { applyEntries } from "../../protocol/state-machine.ts";
import type { Command, KeyState, LeaseId } from "../../protocol/types.ts";
import { testView } from "../support/view.ts";
import { bytes, id, key } from "./arbitrary.ts";

const int64 = { min: -(2n ** 63n), max: 2n ** 63n - 1n };
const k = key("k");
const add = (delta: bigint, limits: { readonly min?: bigint; readonly max?: bigint } = {}) =>
  ({ kind: "addWithin", key: k, delta, ...int64, ...limits }) as const;
const holds = (value: string | null, version = 4): KeyState => ({
  value: value === null ? null : bytes(value),
  version,
});

function run(before: KeyState | null, command: Command) {
  const view = testView(before === null ? [] : [{ kind: "value", id: k, record: before }]);
  const inside = overlay(view);
  const [outcome] = applyEntries(
    inside,
    id(1, 1),
    [{ commands: [command], idempotency: null }],
    limits,
  );
  assert.ok(outcome?.kind === "results");
  return { result: outcome.results[0], after: inside.get("value", k) };
}

/** The sum, or null if a limit forbids it. */
const cases: readonly (readonly [
  name: string,
  before: string | null,
  command: ReturnType<typeof add>,
  sum: string | null,
])[] = [
  ["may reach the maximum", "4", add(1n, { max: 5n }), "5"],
  ["may not exceed the maximum", "5", add(1n, { max: 5n }), null],
  ["may reach the minimum", "1", add(-1n, { min: 0n }), "0"],
  ["may not fall below the minimum", "0", add(-1n, { min: 0n }), null],
  ["an absent key counts as 0", null, add(3n, { min: 0n, max: 3n }), "3"],
  ["an absent key is not taken past a limit", null, add(-1n, { min: 0n }), null],
  ["may decrease a value that is above the maximum", "9", add(-1n, { min: 0n, max: 5n }), "8"],
  ["may increase a value that is below the minimum", "-9", add(1n, { min: 0n, max: 5n }), "-8"],
  ["succeeds with a delta of 0, even above the maximum", "9", add(0n, { max: 5n }), "9"],
  ["the sum never wraps upwards", `${int64.max}`, add(1n), null],
  ["the sum never wraps downwards", `${int64.min}`, add(-1n), null],
];
describe("an add with limits", () => {
  for (const [name, value, command, sum] of cases)
    test(name, () => {
      const before = value === null ? null : holds(value);
      const { result, after } = run(before, command);
      const { version } = before ?? { version: 0 };
      const refused = {
        kind: "expectedValueDoesNotMatch",
        current: before?.value ?? null,
        version,
      };
      assert.deepEqual(
        result,
        sum === null ? refused : { kind: "value", value: bytes(sum), version: version + 1 },
      );
      assert.deepEqual(after, sum === null ? before : holds(sum, version + 1));
    });

  test("a value that is not a counter is unchanged", () => {
    assert.deepEqual(run(holds("x"), add(1n)), {
      result: { kind: "notACounter" },
      after: holds("x"),
    });
  });

  test("a key keeps its lease", () => {
    const lease = "00112233445566778899aabbccddeeff" as LeaseId;
    assert.deepEqual(run({ ...holds("1"), lease }, add(1n)).after, { ...holds("2", 5), lease });
  });

  test("past a limit, a whole txn does nothing", () => {
    const commands = [{ kind: "set", key: k, value: bytes("5") }, add(1n, { max: 5n })] as const;
    const { result, after } = run(holds("1"), { kind: "txn", checks: [], commands });
    assert.deepEqual(result, {
      kind: "expectedValueDoesNotMatch",
      current: bytes("5"),
      version: 5,
    });
    assert.deepEqual(after, holds("1"));
  });

  test("it is ordered against every add", () => {
    const touched = footprints({ seq: 1, entries: [{ commands: [add(1n)], idempotency: null }] });
    assert.deepEqual([...touched], [[keyFootprint(k), "write"]]);
  });
});
