/** When a follower of the change stream is served from memory, and when it must not be. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { defaultFormats as formats } from "../../protocol/format.ts";
import { defaultLimits as limits } from "../../protocol/limits.ts";
import { createMemoryDisk, memoryBackend, openMemoryStore } from "../../store/memory.ts";
import { createChecksumCodec } from "../../store/record-codec.ts";
import { createStore } from "../../store/transaction.ts";
import { id } from "./store-harness.ts";

const append = (store, slot: number) =>
  store.transact((tx) => tx.append({ instance: id(1, slot), writes: [] }));
const at = (position: number, slot: number) => `0-${position} ${id(1, slot)}`;

/** A store that has appended change 1, and whose follower has read it. */
async function following(t) {
  const disk = createMemoryDisk();
  const link = { session: 1, outcome: "ok", afterRead: async () => {} };
  const inner = memoryBackend(disk, { processId: "own", outcome: () => link.outcome });
  const entries = t.mock.fn(async (range) => {
    const page = await inner.entries(range);
    await link.afterRead();
    return page;
  });
  const backend = { ...inner, entries, session: () => link.session };
  const codec = createChecksumCodec({ limits, formats });
  const own = createStore(backend, { limits, codec, counter: 0 });
  const after = async (position: number) => {
    const found = await own.changes(`0-${position}`, 4, 1e6, { isFollowing: true });
    return found?.changes.map(({ position, change }) => `${position} ${change.instance}`) ?? null;
  };
  await append(own, 1);
  await after(0);
  entries.mock.resetCalls();
  const other = openMemoryStore({ disk, processId: "other" });
  return { disk, link, own, other, after, reads: () => entries.mock.callCount() };
}

test("a process's own changes need no read", async (t) => {
  const { own, after, reads } = await following(t);
  for (const slot of [2, 3, 4]) {
    await append(own, slot);
    assert.deepEqual(await after(slot - 1), [at(slot, slot)]);
  }
  assert.equal(reads(), 0);
});

test("a change of another process is not skipped", async (t) => {
  const { own, other, after } = await following(t);
  await append(other, 2);
  await append(own, 3);
  assert.deepEqual(await after(1), [at(2, 2), at(3, 3)]);
});

test("a change that is appended during a read does not shift the next ones", async (t) => {
  const { link, own, after } = await following(t);
  link.afterRead = () => append(own, 2);
  assert.deepEqual(await after(1), []);
  link.afterRead = async () => {};
  await append(own, 3);
  assert.deepEqual(await after(1), [at(2, 2), at(3, 3)]);
});

test("a change that is not durable is not served", async (t) => {
  const { link, own, after } = await following(t);
  link.outcome = "doubtNotDone";
  await assert.rejects(append(own, 2));
  link.outcome = "ok";
  assert.deepEqual(await after(1), []);
});

test("a change with an unknown outcome is not skipped", async (t) => {
  const { link, own, after } = await following(t);
  link.outcome = "doubtDone";
  await assert.rejects(append(own, 2));
  link.outcome = "ok";
  await append(own, 3);
  assert.deepEqual(await after(1), [at(2, 2), at(3, 3)]);
});

test("a change that was rolled back is not served in the next session", async (t) => {
  const { disk, link, own, after } = await following(t);
  await append(own, 2);
  disk.changes.pop();
  disk.counter--;
  link.session++;
  assert.deepEqual(await after(1), []);
});

test("a counter from before a rollback does not hide another process's change", async (t) => {
  const { disk, link, own, other, after } = await following(t);
  disk.counter--;
  link.session++;
  await after(1);
  await append(other, 2);
  await append(own, 3);
  assert.deepEqual(await after(1), [at(2, 2), at(3, 3)]);
});

test("an expired change is not served", async (t) => {
  const { link, own, after } = await following(t);
  await append(own, 2);
  own.expireChanges(2, link.session);
  await append(own, 3);
  assert.equal(await after(1), null);
});

test("no more than a page is kept for a follower that has left", async (t) => {
  const { own, after, reads } = await following(t);
  for (let slot = 2; slot <= 6; slot++) await append(own, slot);
  assert.deepEqual([(await after(1)).length, reads()], [4, 1]);
});
