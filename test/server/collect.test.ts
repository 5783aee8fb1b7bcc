/** The pages and the cached summaries behind the gateway's lists: CONSUL 6a and 7a. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { instanceId } from "../../protocol/ids.ts";
import { prefixEnd } from "../../server/collect/ranges.ts";
import { addSummaries, EMPTY_SUMMARY, summaryOfKey } from "../../server/collect/summary.ts";
import { createSummaryCache } from "../../server/collect/summary-cache.ts";
import { createLimits } from "../../sim/limits.ts";
import { createRng } from "../../sim/random.ts";
import { createMemoryDisk, openMemoryStore } from "../../store/memory.ts";
import { seed } from "../support/seed.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

const tombstone = (version) => ({ value: null, version });
const numbered = (count) => Array.from({ length: count }, (_, i) => `k${i}`);

/** A cache, and another process that writes to its store. */
function openCache(t, { bytesMax, latency, ...kept } = {}) {
  const disk = createMemoryDisk(kept);
  const store = openMemoryStore({ disk, processId: "reader", latency });
  const writer = openMemoryStore({ disk, processId: "writer" });
  const replica = { report: () => ({ incarnation: "one" }) };
  const cache = createSummaryCache(
    { store, replica, clock: virtualClock, limits: createLimits({ pageBytesMax: 5_000 }) },
    bytesMax,
  );
  t.after(cache.close);
  const model = new Map();
  async function summarize(prefix) {
    let total = EMPTY_SUMMARY;
    for (let from = prefix; from < prefixEnd(prefix); ) {
      const { summary, before } = await cache.summarize(
        { prefix, from, before: prefixEnd(prefix) },
        virtualClock.monotonicMs() + 10,
      );
      total = addSummaries(total, summary);
      from = before;
    }
    return total;
  }
  return {
    store,
    summarize,
    /** A null record purges the keys. */
    async write(keys, record, append = (tx, change) => tx.append(change)) {
      const writes = keys.map((id) => ({ kind: "value", id, record }));
      await writer.transact((tx) => {
        tx.need(() => writes);
        for (const write of writes) tx.put(write);
        append(tx, { instance: instanceId(1, 1), writes });
      });
      for (const key of keys)
        model.set(key, record === null ? EMPTY_SUMMARY : summaryOfKey(key, record.version));
    },
    async assertCurrent(prefix) {
      const expected = [...model].flatMap(([key, summary]) =>
        key.startsWith(prefix) ? summary : [],
      );
      assert.deepEqual(await summarize(prefix), expected.reduce(addSummaries, EMPTY_SUMMARY));
    },
  };
}

for (const bytesMax of [undefined, 1_500]) {
  test(`CONSUL 6a: summaries follow random writes, deletes and purges during scans, ${bytesMax ? "with" : "without"} evictions`, async (t) => {
    const rng = createRng(`${seed}/summaries`);
    const { write, summarize, assertCurrent } = openCache(t, {
      bytesMax,
      latency: () => virtualClock.sleep(rng.between(0, 2)),
    });
    const text = (least, most) =>
      Array.from({ length: rng.between(least, most) }, () => rng.pick(["\0", "a", "b"])).join("");
    const keys = (count) => [...new Set(Array.from({ length: count }, () => text(1, 8)))];
    await write(keys(1_500), tombstone(1));
    for (let version = 2; version < 80; version++) {
      const record = rng.pick([
        null,
        tombstone(version),
        { value: new Uint8Array(1_000), version },
      ]);
      const actions = [
        () => write(keys(3), record),
        () => summarize(text(0, 3)),
        () => summarize(""),
      ];
      await Promise.all(actions.map((act) => virtualClock.sleep(rng.between(0, 15)).then(act)));
      await assertCurrent(text(0, 3));
    }
  });
}

test("CONSUL 6a: summaries follow a snapshot, a trimmed stream, and a store that was replaced between two sessions", async (t) => {
  const { store, write, assertCurrent } = openCache(t, { changesMax: 2 });
  await write(numbered(300), tombstone(1));
  await assertCurrent("k");
  await write(["k0"], tombstone(2), (tx) => tx.append(null));
  await assertCurrent("k");
  for (const key of ["k0", "x", "y", "z"]) await write([key], tombstone(3));
  await assertCurrent("k");
  await write(["k0"], tombstone(1), () => {});
  store.session = () => 2;
  await assertCurrent("k");
});

test("CONSUL 6a: a read does not pay for the writes to other keys since the last one", async (t) => {
  const { store, write, assertCurrent } = openCache(t, { changesMax: 2 });
  await write(numbered(300), tombstone(1));
  await assertCurrent("k");
  for (let version = 1; version < 5; version++)
    await write(["other"], tombstone(version)).then(() => virtualClock.sleep(1_500));
  const spies = ["read", "recordIds", "changes"].map((method) => t.mock.method(store, method));
  await assertCurrent("k");
  for (const { mock } of spies) assert.equal(mock.callCount(), 0);
});

test("a collect refuses bad parameters, and a replica that receives a snapshot refuses a summary", async (t) => {
  const { cluster, servers } = await virtualDatacenters(t);
  const statusOf = async (query) =>
    (await servers[0].app.inject(`/gateway/collect?${query}`)).statusCode;
  for (const query of [
    "entries=all",
    "read=optimistic",
    "entries=none&read=linearizable",
    "keysPerFolder=0",
    "summary=1",
    "cursor=!",
  ])
    assert.equal(await statusOf(query), 400, query);
  assert.equal(await statusOf("entries=none&summary=true&read=local"), 200);
  await cluster
    .process(1)
    .store.transact((tx) =>
      tx.put({ kind: "replica", id: "", record: { ...tx.get("replica", ""), epoch: 0 } }),
    );
  assert.equal(await statusOf("entries=none&summary=true&read=local"), 503);
});
