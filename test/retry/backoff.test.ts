import assert from "node:assert/strict";
import { test } from "node:test";
import { backoffMs } from "../../lib/retry/backoff.ts";

const policy = { firstMs: 50, maxMs: 300 };

test("a backoff doubles up to its cap, and stays there however long an outage lasts", () => {
  assert.deepEqual(
    [0, 1, 2, 3, 32, 5_000].map((attempt) => backoffMs(policy, attempt)),
    [50, 100, 200, 300, 300, 300],
  );
});

for (const [jitter, delaysMs] of [
  ["full", [0, 150, 225]],
  ["equal", [150, 225, 262.5]],
  ["centered", [150, 300, 375]],
] as const)
  test(`${jitter} jitter spreads a delay that has reached the cap`, () => {
    assert.deepEqual(
      [0, 0.5, 0.75].map((random) => backoffMs({ ...policy, jitter }, 10, random)),
      delaysMs,
    );
  });
