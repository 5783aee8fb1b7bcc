/**
 * Conditions of the form "none of these values", which the checker's shortcuts must not take for
 * "one of these values".
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { checkHistory } from "../../sim/checker/check-history.ts";
import { hasOrder } from "./checker-store.ts";

const at = (time, op, args, result) => ({
  client: time,
  op,
  key: "k",
  args,
  startNs: 10 * time,
  endNs: 10 * time + 1,
  status: result === null ? "info" : "ok",
  result,
});
const ifAbsent = { expectOneOf: [null], newValue: "x" };
const ifPresent = { expectNoneOf: [null], newValue: "x" };

for (const [name, history, isLinearizable] of [
  [
    "a write with an unknown outcome explains a version, beside one with the opposite condition",
    [
      at(1, "set", { value: "a" }, { version: 1 }),
      at(2, "checkAndSet", ifAbsent, null),
      at(3, "checkAndSet", ifPresent, null),
      at(4, "set", { value: "b" }, { version: 3 }),
    ],
    true,
  ],
  [
    "two writes with opposite conditions do not explain two versions",
    [
      at(1, "set", { value: "a" }, { version: 1 }),
      at(2, "checkAndSet", ifPresent, null),
      at(3, "checkAndSet", ifAbsent, null),
      at(4, "set", { value: "b" }, { version: 4 }),
    ],
    false,
  ],
  [
    "a condition is met by a write with an unknown outcome",
    [at(1, "set", { value: "a" }, null), at(2, "checkAndSet", ifPresent, { ok: true })],
    true,
  ],
]) {
  test(name, () => {
    for (const versions of isLinearizable ? [true, false] : [true]) {
      assert.equal(hasOrder(history, { versions }), isLinearizable);
      assert.equal(
        checkHistory(history, { versions }).verdict,
        isLinearizable ? "ok" : "violation",
      );
    }
  });
}
