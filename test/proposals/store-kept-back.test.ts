/** A write that no client waits for costs no fsync of its own. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Transaction } from "../../proposals/ports.ts";
import type { Epoch, Slot } from "../../protocol/types.ts";
import { createMemoryDisk, openMemoryStore } from "../../store/memory.ts";

test("a deferred transaction is sent first in the next batch, or alone after mayWaitMs", async () => {
  const timers: (() => void)[] = [];
  const store = openMemoryStore({
    disk: createMemoryDisk(),
    processId: "a",
    later: (_, run) => void timers.push(run),
  });
  const countOn = (tx: Transaction): number => {
    const next = (tx.get("slots", "")?.next ?? 0) + 1;
    tx.put({ kind: "slots", id: "", record: { next: next as Slot, epoch: 1 as Epoch } });
    return next;
  };
  const quiet = store.transact(countOn, { mayWaitMs: 20 });
  assert.deepEqual([await store.transact(countOn), await quiet, store.stats().batches], [2, 1, 1]);
  const alone = store.transact(countOn, { mayWaitMs: 20 });
  await new Promise((resolve) => setImmediate(resolve));
  assert.equal(store.stats().batches, 1);
  for (const run of timers) run();
  assert.deepEqual([await alone, store.stats().batches], [3, 2]);
});
