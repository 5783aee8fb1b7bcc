import assert from "node:assert/strict";
import { test } from "node:test";
import { createSemaphore } from "../../proposals/semaphore.ts";

test("a semaphore does not let small requests overtake a large one", async () => {
  const semaphore = createSemaphore(2);
  const order: string[] = [];
  const releaseFirst = await semaphore.acquire(1);
  const large = semaphore.acquire(5);
  const small = semaphore.withPermit(async () => order.push("small"));
  releaseFirst();
  const releaseLarge = await large;
  order.push("large");
  releaseLarge();
  await small;
  assert.deepEqual(order, ["large", "small"]);
});

test("work starts at once if a permit is free, and returns it even if it fails", async () => {
  const { withPermit } = createSemaphore(2);
  let started = 0;
  const fail = async () => {
    started++;
    throw new Error("failed");
  };
  const all = [1, 2, 3, 4, 5].map(() => assert.rejects(withPermit(fail), /failed/));
  assert.equal(started, 2);
  await Promise.all(all);
  assert.equal(started, 5);
});
