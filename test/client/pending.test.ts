/**
 * A request that was sent gets a grace period after its timeout, in which the server's own response
 * to the timeout can arrive.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { systemRuntime } from "../../epoxy-client/src/core/runtime.ts";
import { createPending, type NoResponse } from "../../epoxy-client/src/transport/pending.ts";
import { virtualClock } from "../support/virtual-clock.ts";

const runtime = { ...systemRuntime, nowMs: virtualClock.monotonicMs, after: virtualClock.after };

/** How and when a request with a timeout of 5 s and a grace period of 1 s ends. */
async function endOf({
  sentMs,
  responseMs,
}: {
  readonly sentMs?: number;
  readonly responseMs?: number;
}): Promise<string> {
  const startMs = runtime.nowMs();
  const pending = createPending<string>(
    runtime,
    { timeoutMs: 5_000, graceMs: 1_000 },
    () => undefined,
  );
  if (sentMs !== undefined) runtime.after(sentMs, pending.begin);
  if (responseMs !== undefined) runtime.after(responseMs, () => pending.resolve("response"));
  const outcome = await pending.response.catch(
    ({ why, isSent }: NoResponse) => `${why}, ${isSent ? "sent" : "not sent"}`,
  );
  return `${outcome} at ${runtime.nowMs() - startMs}`;
}

test("the grace period ends at the same time, whenever the request was sent", async () => {
  for (const sentMs of [0, 2_500, 4_999])
    assert.equal(await endOf({ sentMs }), "late, sent at 6000");
});

test("a response within the grace period is returned", async () => {
  assert.equal(await endOf({ sentMs: 0, responseMs: 5_999 }), "response at 5999");
});

test("a request that was not sent before its timeout gets no grace period", async () => {
  assert.equal(await endOf({}), "late, not sent at 5000");
  assert.equal(await endOf({ sentMs: 5_001 }), "late, not sent at 5000");
});
