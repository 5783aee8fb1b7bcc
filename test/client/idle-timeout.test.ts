/** A stream without heartbeats is dead, whether or not its server is reachable. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { systemRuntime } from "../../epoxy-client/src/core/runtime.ts";
import { IdleTimeout, withIdleTimeout } from "../../epoxy-client/src/watch/idle-timeout.ts";

/**
 * How long a stream without a piece is taken for a calm one, in milliseconds; null: for a minute at
 * least.
 */
async function idleTimeoutOf(t: TestContext, isThere: boolean): Promise<number | null> {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  t.after(() => t.mock.timers.reset());
  const never = {
    [Symbol.asyncIterator]: () => ({
      next: () => new Promise<IteratorResult<Uint8Array>>(() => undefined),
    }),
  };
  let ended: unknown = null;
  const runtime = { ...systemRuntime, atEndOfTurn: queueMicrotask };
  const reading = withIdleTimeout(runtime, never, {
    isThere: async () => isThere,
    isCutOff: async () => false,
    isSuspected: () => false,
  });
  void reading.next().catch((error) => (ended = error));
  for (let ms = 0; ms < 60_000; ms += 500) {
    for (let turn = 0; turn < 20; turn++) await null;
    if (ended !== null) {
      assert.ok(ended instanceof IdleTimeout);
      return ms;
    }
    t.mock.timers.tick(500);
  }
  return null;
}

for (const isThere of [false, true])
  test(`a quiet stream whose server is ${isThere ? "" : "un"}reachable times out after 5 s`, async (t) =>
    assert.equal(await idleTimeoutOf(t, isThere), 5_000));

test("passes chunks through in order until the stream ends", async () => {
  const pieces = async function* () {
    yield new Uint8Array([1]);
    yield new Uint8Array([2]);
  };
  const passed: number[] = [];
  for await (const [byte] of withIdleTimeout(systemRuntime, pieces(), {
    isThere: async () => false,
    isCutOff: async () => false,
    isSuspected: () => false,
    heartbeatMs: 3_000,
  }))
    passed.push(byte ?? 0);
  assert.deepEqual(passed, [1, 2]);
});
