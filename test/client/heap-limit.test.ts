/** The limit is computed once for each process, so this test has a file of its own. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { getHeapStatistics } from "node:v8";
import { heapLimitBytes } from "../../epoxy-client/src/core/heap.ts";

test("NODE_OPTIONS that a program sets for its children does not lower its own heap limit", () => {
  process.env.NODE_OPTIONS = "--max-old-space-size=64";
  assert.ok(heapLimitBytes() > getHeapStatistics().heap_size_limit / 2);
});
