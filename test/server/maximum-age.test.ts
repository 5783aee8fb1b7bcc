/** The setting `changesAgeMaxMs` (spec/KEYS.md, "The maximum age"), in virtual time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { createExpiryStep } from "../../proposals/sync/expire-changes.ts";
import { bucketName } from "../../protocol/conflict.ts";
import { defaultLimits } from "../../protocol/limits.ts";
import { createRecentChanges } from "../../server/routes/watch/recent-changes.ts";
import { createMemoryDisk, openMemoryStore } from "../../store/memory.ts";
import { id, put } from "../proposals/store-harness.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed, set } from "../support/virtual-cluster.ts";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

/** Three voters and a learner that have written and deleted a secret. */
async function afterDelete(t) {
  let passedMs = 0;
  const skewMs = new Map<number, number>();
  const cluster = await formed(t, {
    datacenters: 4,
    voters: 3,
    changesAgeMaxMs: DAY_MS,
    limits: { bucketsEveryMs: 300 },
    wallMs: (at) => virtualClock.wallMs() + passedMs + (skewMs.get(at) ?? 0),
  });
  await cluster.join(4);
  return {
    cluster,
    skewMs,
    async remove() {
      await cluster.propose(2, set("k", "a secret"));
      await cluster.propose(2, { kind: "delete", key: "k" });
      await virtualClock.sleep(1_000);
    },
    async pass(hours: number) {
      for (let hour = 0; hour < hours; hour++) {
        passedMs += HOUR_MS;
        await virtualClock.sleep(2_000);
      }
    },
    holders: () =>
      [1, 2, 3, 4].filter((at) =>
        cluster
          .datacenter(at)
          .disk.changes.some((bytes) => Buffer.from(bytes).includes("a secret")),
      ),
  };
}

test("an idle cluster drops a deleted value after the maximum age, and a watcher gets no gap", async (t) => {
  const { cluster, remove, pass, holders } = await afterDelete(t);
  await cluster.start(1, { name: "second server" });
  await cluster.start(1, { name: "worker", loops: "sync", hasPeerPort: false });
  const { store, replica } = cluster.process(1);
  const recent = createRecentChanges({
    store,
    replica,
    clock: virtualClock,
    limits: cluster.limits,
  });
  const start = await store.lastChange();
  let isOver = false;
  const watching = (async () => {
    for (let position = start; !isOver; ) {
      const changes = await recent.after(position);
      if (changes === null) return "gap";
      position = changes.at(-1)?.position ?? position;
    }
    return "no gap";
  })();
  await remove();
  await pass(24);
  const afterDay = holders();
  await pass(3);
  const fromStart = await recent.after(start);
  isOver = true;
  assert.deepEqual(
    [afterDay, holders(), await watching, fromStart],
    [[1, 2, 3, 4], [], "no gap", null],
  );
});

test("one wrong clock erases no history", async (t) => {
  const { skewMs, remove, pass, holders } = await afterDelete(t);
  // The changes are timestamped a year early at 3, and look a year old at 1 and 4.
  skewMs.set(3, -365 * DAY_MS);
  await remove();
  await pass(2);
  skewMs.clear();
  await pass(4);
  skewMs.set(1, 365 * DAY_MS).set(4, 365 * DAY_MS);
  await pass(6);
  assert.deepEqual(holders(), [1, 2, 3, 4]);
});

/** One store whose stream the test writes, at the hour 1,000. */
function withStream() {
  const disk = createMemoryDisk();
  const store = openMemoryStore({ disk, limits: defaultLimits, processId: "p" });
  const state = { session: 1, reads: 0 };
  const spied = {
    ...store,
    session: () => state.session,
    changes: (...args) => {
      state.reads++;
      return store.changes(...args);
    },
    expireChanges: (upTo) => store.expireChanges(upTo, store.session()),
  };
  const clock = { wallMs: () => 1_000 * HOUR_MS };
  const step = createExpiryStep({ store: spied, clock }, () => 998, DAY_MS);
  const change = (write, hour) => ({
    instance: id(1, 1),
    writes: [write],
    ...(hour !== undefined && { details: { atMs: hour * HOUR_MS, deleted: [] } }),
  });
  const append = (...entries) =>
    store.transact((tx) => {
      for (const one of entries) tx.append(one);
    });
  return {
    disk,
    state,
    append,
    write: (atHour?: number) => change(put("k", "v", 1), atHour),
    close: (hour: number, atHour?: number) =>
      change({ kind: "bucket", id: bucketName(hour, 15), record: { closed: true } }, atHour),
    /** The number of trimmed entries after these steps and one more change. */
    async trimmedAfter(steps: number) {
      for (let i = 0; i < steps; i++) await step();
      await append(change(put("k", "v", 1), 1_000));
      return disk.trimmed;
    },
  };
}

test("hours that are closed late, as after an outage, do not age a change", async () => {
  const { append, write, close, trimmedAfter } = withStream();
  await append(write(900), close(899, 901), write(999), close(900, 999), close(998, 1_000));
  assert.equal(await trimmedAfter(9), 2);
});

test("a replica that catches up keeps old changes for one more step", async () => {
  const { append, write, close, trimmedAfter } = withStream();
  await append(write(900), close(899, 901));
  assert.deepEqual([await trimmedAfter(1), await trimmedAfter(1)], [0, 2]);
});

test("marks, gaps, changes without a time and times in the future do not hold back the trim", async () => {
  const { append, write, close, trimmedAfter } = withStream();
  await append(null, write(), "gap", close(899), write(9_000), close(900, 9_000), close(975));
  assert.equal(await trimmedAfter(2), 6);
});

test("a step reads only one change of a young stream", async () => {
  const { state, append, write, trimmedAfter } = withStream();
  await append(...Array.from({ length: 500 }, () => write(999)));
  assert.deepEqual([await trimmedAfter(3), state.reads], [0, 2]);
});

test("a store that was rolled back is scanned again", async () => {
  const { disk, state, append, write, close, trimmedAfter } = withStream();
  await append(write(900), close(899, 901));
  assert.equal(await trimmedAfter(2), 2);
  Object.assign(disk, { trimmed: 0, changes: [], changesBytes: 0 });
  state.session++;
  await append(write(999), write(999));
  assert.equal(await trimmedAfter(3), 0);
});
