import assert from "node:assert/strict";
import { test } from "node:test";
import { createTurns } from "./turns.ts";

/** All request the lock first. Then each begins its work, which lasts if `stays` is true. */
async function serve(stays: boolean, ...holders: [limit: number, token: number][]) {
  const turns = createTurns("job");
  const requests = holders.map(([limit]) => turns.request("a client", limit));
  for (const [nth, hold] of requests.entries())
    await new Promise((begun, refused) =>
      hold(holders[nth][1], () => (stays ? new Promise(() => begun(null)) : null)).then(
        begun,
        refused,
      ),
    );
}

test("turns refuse more holders than the limit, and holders with different limits", async () => {
  await serve(true, [2, 1], [2, 2]);
  await assert.rejects(serve(true, [1, 1], [1, 2]), /overlap/);
  await assert.rejects(serve(true, [2, 1], [2, 2], [2, 3]), /overlap/);
  await assert.rejects(serve(true, [1, 1], [2, 2]), /overlap/);
});

test("turns accept a lower token only among concurrent requests for a semaphore", async () => {
  await serve(false, [2, 2], [2, 1]);
  await assert.rejects(serve(false, [2, 2], [2, 2]), /does not rise/);
  await assert.rejects(serve(false, [1, 2], [1, 1]), /does not rise/);
  await assert.rejects(serve(false, [1, 2], [2, 1]), /does not rise/);
});
