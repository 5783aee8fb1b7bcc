import assert from "node:assert/strict";
import { test } from "node:test";
import { eventually, hangTimeoutMs, parseTimeoutScale, until } from "./wait.ts";

const refused = () => Promise.reject(new Error("connection refused"));

test("the timeout scale defaults to 1, and must be a positive number up to 100", () => {
  assert.deepEqual([undefined, "", "0.5", "4", "100"].map(parseTimeoutScale), [1, 1, 0.5, 4, 100]);
  for (const text of ["0", "-1", "101", "2x", " ", "NaN", "Infinity"]) {
    assert.throws(() => parseTimeoutScale(text), /EPOXY_TEST_TIMEOUT_SCALE must be a number/, text);
  }
});

test("until fails on a timeout, and on the first error of its condition", async () => {
  await assert.rejects(
    until("it is ready", () => false, 1),
    { message: "not within 1 ms: it is ready" },
  );
  await assert.rejects(until("it is ready", refused), { message: "connection refused" });
});

test("eventually retries a condition that throws, and reports its last error on a timeout", async () => {
  let attempts = 0;
  await eventually("it is ready", hangTimeoutMs, () => ++attempts === 3 || refused(), 1);
  assert.equal(attempts, 3);
  await assert.rejects(eventually("it is ready", 1, refused, 1), {
    message: "not within 1 ms: it is ready (connection refused)",
  });
});
