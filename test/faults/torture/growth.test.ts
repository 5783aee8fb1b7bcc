/** The soak's verdict on its samples. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { judgeGrowth } from "./growth.ts";

const table = "table log, MiB";

/** @param sizeAt the size after this share of the run, or undefined for a failed sample */
function violationsOf(sizeAt) {
  const samples = Array.from({ length: 100 }, (_, i) => sizeAt(i / 100)).map((size) =>
    size === undefined ? {} : { [table]: size },
  );
  const violations = [];
  judgeGrowth({ most: () => undefined, violation: (what) => violations.push(what) }, samples, {
    [table]: 10,
  });
  return violations;
}

for (const [name, sizeAt, expected] of [
  ["levels off passes", (share) => Math.min(60, 300 * share), []],
  ["grows steadily fails", (share) => Math.round(60 * share), [`${table} grew from 22 to 52`]],
  ["never filled fails", () => 1, [`${table} reached only 1 of 10`]],
  [
    "was never sampled fails",
    () => undefined,
    [`${table} has no samples in the second or the last quarter`],
  ],
])
  test(`a table that ${name}`, () => assert.deepEqual(violationsOf(sizeAt), expected));
