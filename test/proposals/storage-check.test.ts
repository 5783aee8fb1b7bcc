/**
 * The voters' check of a replica's storage, when a suspension begins while the store is in use
 * (decision 19).
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { markUnverified, verifyStorage } from "../../proposals/recovery/storage-check.ts";
import { setPeer, standaloneContext } from "../support/standalone-context.ts";
import { increment } from "./store-harness.ts";

function voter() {
  const { ctx } = standaloneContext();
  Object.assign(ctx.identity, { replica: { self: 1 }, chain: [{ voters: [1, 2, 3] }] });
  const receiveSync = (seenCounter: number) =>
    setPeer(ctx, 2, { sync: { seenIncarnation: "", seenCounter }, syncMs: 0 });
  return { ctx, receiveSync };
}

test("a transaction that runs again after a suspension writes nothing", async () => {
  const { ctx } = voter();
  ctx.votingGuard.setUnverifiedStorage(null);
  // Its first run ends with a cache miss.
  const writing = ctx.store.transact(increment("n"));
  markUnverified(ctx);
  await assert.rejects(writing, { code: "notReady" });
  assert.equal(ctx.store.counter(), 0);
});

test("a reply from before a reconnect does not verify the storage after it", async () => {
  const { ctx, receiveSync } = voter();
  receiveSync(0);
  const verifying = verifyStorage(ctx);
  markUnverified(ctx);
  receiveSync(1);
  await verifying;
  assert.notEqual(ctx.votingGuard.unverifiedStorage, null);
  await verifyStorage(ctx);
  assert.match(`${ctx.votingGuard.unverifiedStorage}`, /older than what replica 2 has seen/);
});
