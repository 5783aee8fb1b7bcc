/** What the checker accepts from an optimistic read (PROPOSAL 61a). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { checkHistory } from "../../sim/checker/check-history.ts";
import { checkVersions } from "../support/version-check.ts";

/** Writes of the values in turn, and then a read. */
function history(values: string[], op: string, result: object) {
  const writes = values.map((value, i) => ({
    op: "set",
    args: { value },
    result: { ok: true, version: i + 1 },
  }));
  return [...writes, { op, result }].map((operation, i) => ({
    ...operation,
    client: i,
    key: "k",
    status: "ok",
    startNs: 2 * i,
    endNs: 2 * i + 1,
  }));
}

const ABSENT = { value: null, version: 0 };
for (const [name, operations, isAllowed] of [
  ["an optimistic read may not miss a write", history(["a"], "getOptimistic", ABSENT), false],
  ["an optimistic read may find no value", history([], "getOptimistic", ABSENT), true],
  [
    "an optimistic read may return a replaced value",
    history(["a", "b"], "getOptimistic", { value: "a", version: 1 }),
    true,
  ],
  ["a local read may miss a write", history(["a"], "getLocal", ABSENT), true],
])
  test(name, () => {
    assert.equal(checkHistory(operations).verdict, isAllowed ? "ok" : "violation");
    assert.equal(checkVersions(operations).length === 0, isAllowed);
  });
