/**
 * A stream that is quiet: calm where its server is there, dead where it is not, or where it
 * promised to say something.
 */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { systemRuntime } from "../../epoxy-client/src/core/runtime.ts";
import { IdleTimeout, withIdleTimeout } from "../../epoxy-client/src/watch/idle-timeout.ts";

type Server = { isThere: boolean; heartbeatMs: number };

/**
 * How long a stream without a piece is taken for a calm one, in milliseconds; null: for a minute at
 * least.
 */
async function idleTimeoutOf(
  t: TestContext,
  { isThere, heartbeatMs }: Server,
): Promise<number | null> {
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
    heartbeatMs,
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

const servers: readonly { readonly name: string; readonly server: Server; readonly ms: number }[] =
  [
    {
      name: "whose server is unreachable",
      server: { isThere: false, heartbeatMs: 3_000 },
      ms: 5_000,
    },
    {
      name: "whose older server is unreachable",
      server: { isThere: false, heartbeatMs: Number.NaN },
      ms: 5_000,
    },
    {
      name: "whose server is reachable and announced heartbeats",
      server: { isThere: true, heartbeatMs: 3_000 },
      ms: 5_000,
    },
    {
      name: "whose older server is reachable and sends a heartbeat every 15 s",
      server: { isThere: true, heartbeatMs: Number.NaN },
      ms: 20_000,
    },
  ];
for (const { name, server, ms } of servers) {
  test(`a quiet stream ${name} times out after ${ms / 1_000} s`, async (t) =>
    assert.equal(await idleTimeoutOf(t, server), ms));
}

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
