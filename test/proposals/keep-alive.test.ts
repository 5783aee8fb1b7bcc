import assert from "node:assert/strict";
import { test } from "node:test";
import { standaloneContext } from "../support/standalone-context.ts";

for (const [outcome, tookMs, expected] of [
  ["succeeds", 1_500, [2, 3]],
  ["fails", 1_500, [2, 3]],
  ["fails", 10, []],
]) {
  test(`a store operation that ${outcome} after ${tookMs} ms sends ${expected.length} heartbeats`, async () => {
    const sent = [];
    const peers = { request: (to) => new Promise(() => sent.push(to)) };
    const { ctx, parts, at } = standaloneContext({ peers });
    ctx.identity.replica = { self: 1, epoch: 1 };
    ctx.identity.chain = [{ epoch: 1, voters: [1, 2, 3] }];
    const operation = parts.syncer.keepAlive(
      outcome === "fails" ? Promise.reject(new Error("conflict")) : Promise.resolve(),
    );
    at.ms += tookMs;
    await Promise.allSettled([operation]);
    assert.deepEqual(sent, expected);
  });
}
