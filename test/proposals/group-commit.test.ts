/** The window of batches in flight, against the replies that a backend remembers. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { defaultLimits as limits } from "../../protocol/limits.ts";
import { BATCHES_REMEMBERED } from "../../store/backend.ts";
import { createMemoryDisk, memoryBackend } from "../../store/memory.ts";
import { createUnencodedCodec } from "../../store/record-codec.ts";
import { createStore } from "../../store/transaction.ts";
import { put } from "./store-harness.ts";

/** Starts one write in each turn. The first replies to the chosen batches are lost. */
async function writeWithLostReplies(count: number, isLost: (number: number) => boolean) {
  const backend = memoryBackend(createMemoryDisk(), { processId: "p" });
  const sent: number[] = [];
  let resend = () => {};
  const resent = new Promise<void>((resolve) => {
    resend = resolve;
  });
  const commit = async (batch) => {
    sent.push(batch.number);
    const outcome = await backend.commit(batch);
    return isLost(batch.number) ? resent.then(() => backend.commit(batch)) : outcome;
  };
  const store = createStore(
    { ...backend, commit },
    { limits, counter: 0, codec: createUnencodedCodec() },
  );
  const writes = [];
  for (let i = 0; i < count; i++) {
    writes.push(store.transact((tx) => tx.put(put(`key-${i}`, "value", 1))));
    await nextTurn();
  }
  return { sent, resend, done: Promise.all(writes) };
}

test("twelve batches are in flight together, and the waiting writes share the next one", async () => {
  const { sent, resend, done } = await writeWithLostReplies(20, () => true);
  assert.equal(sent.length, 12);
  resend();
  await done;
  assert.equal(sent.length, 13);
});

test("a resent batch is still remembered, however many later batches could have completed", async () => {
  const { sent, resend, done } = await writeWithLostReplies(
    3 * BATCHES_REMEMBERED,
    (number) => number === 1,
  );
  const newest = Math.max(...sent);
  resend();
  await done;
  assert.ok(newest > 1 && newest <= BATCHES_REMEMBERED, `batch ${newest} was sent`);
});
