/**
 * A sample of the matrix, with each of three regions as the bad one. `npm run faults -- slowdown`
 * runs all of it.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { exceededBounds, failuresIn } from "./bounds.ts";
import { runCell } from "./run.ts";
import type { Cell } from "./scene.ts";

const USUAL = { regions: ["CA", "VA", "EU"], bad: "EU", servers: 1, seed: 1, seconds: 3 };
const FIVE = [...USUAL.regions, "OR", "JP"];
const SAMPLE: readonly Cell[] = [
  { ...USUAL, fault: "none", learner: "BR" },
  { ...USUAL, fault: "no-outbound", learner: "BR", seconds: 2 },
  { ...USUAL, fault: "crash", bad: "CA" },
  { ...USUAL, fault: "cut-link" },
  { ...USUAL, fault: "store-500" },
  { ...USUAL, fault: "store-hangs", bad: "VA" },
  { ...USUAL, fault: "no-outbound", bad: "VA", seconds: 6 },
  { ...USUAL, fault: "flapping", bad: "CA", seconds: 4 },
  { ...USUAL, fault: "partition", servers: 2 },
  { ...USUAL, fault: "stores-100", bad: "VA", servers: 2, seconds: 6 },
  { ...USUAL, fault: "none", regions: FIVE, seconds: 1 },
  { ...USUAL, fault: "crash", bad: "VA", regions: FIVE, seconds: 2 },
  { ...USUAL, fault: "freeze", throughClient: true },
  { ...USUAL, fault: "partition", throughClient: true },
];

for (const cell of SAMPLE) {
  const { fault, bad, regions, servers, throughClient } = cell;
  const cluster = `${regions.length} regions with ${servers * regions.length} servers${cell.learner ? " and a learner" : ""}`;
  test(`${throughClient ? "the client's calls" : "requests"} stay within their bounds: ${fault} at ${bad}, ${cluster}`, async () => {
    const result = await runCell(cell);
    assert.deepEqual(exceededBounds(result), []);
    assert.ok((result.columns.get("write")?.medianR ?? 0) >= 1, "writes were measured");
    for (const column of cell.learner === undefined ? [] : ["edge read", "edge list"])
      assert.ok((result.columns.get(column)?.worstR ?? 0) > 0.5, `${column} was measured`);
  });
}

test("a server that backs off lets the other one's writes finish before their timeout", async () => {
  const cell = { fault: "store-500", bad: "JP", regions: FIVE, servers: 2, seconds: 6 };
  assert.deepEqual(exceededBounds(await runCell({ ...cell, seed: 400_000 })), []);
});

test("a crash exceeds the bounds if recovery waits for the failure detector", async () => {
  const result = await runCell({
    ...USUAL,
    fault: "crash",
    seconds: 1,
    limits: { hedgeAfterMs: 60_000 },
  });
  assert.match(exceededBounds(result).join("\n"), /^worst write: [\d.]+ R, bound 8 R$/m);
});

test("a failed request and a lost lease are failures, and a slow request is none", () => {
  const column = (failed) => ({ worstMs: 6_000, worstR: 100, medianR: 1, failed });
  const result = {
    cell: { ...USUAL, fault: "crash" },
    columns: new Map(Object.entries({ write: column(2), read: column(0), own: column(9) })),
    counts: new Map([["lost leases", 1]]),
  };
  assert.deepEqual(failuresIn(result), ["failed or unfinished write: 2", "lost leases: 1"]);
  assert.deepEqual(exceededBounds(result).slice(0, 2), failuresIn(result));
});
