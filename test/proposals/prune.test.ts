import assert from "node:assert/strict";
import { test } from "node:test";
import { lowestKept } from "../../proposals/sync/prune.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { instanceId, instanceName } from "../../protocol/ids.ts";
import { defaultLimits } from "../../protocol/limits.ts";
import { memoryBackend } from "../../store/memory.ts";
import { createChecksumCodec } from "../../store/record-codec.ts";
import { createStore } from "../../store/transaction.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed, set } from "../support/virtual-cluster.ts";

const WRITES = 160;
const KEEP_MS = 8_000;
const names = Array.from({ length: 2 * WRITES }, (_, i) => instanceName(instanceId(1, i + 1)));
const countKept = async (store) =>
  (await store.read("instance", names)).filter((record) => record !== null).length;

/**
 * One datacenter whose log is executed, and not yet deleted. `totals` counts over all its servers.
 */
async function withLog(t, { servers = 1, gaps = [], wrap = (store) => store } = {}) {
  const totals = { dropped: 0, read: 0 };
  const cluster = await formed(t, {
    datacenters: 1,
    limits: { keepDecidedMs: KEEP_MS, pruneEveryMs: 600_000 },
  });
  for (let i = 0; i < WRITES; i++) await cluster.propose(1, set("key", `${i}`));
  await virtualClock.sleep(2_000);
  await cluster.process(1).store.transact((tx) => {
    for (const at of gaps) tx.put({ kind: "instance", id: names[at], record: null });
  });
  await cluster.process(1).stop();
  cluster.limits.pruneEveryMs = 500;
  const count = (name, _labels, by) => {
    if (name === "epoxy_instances_dropped_total") totals.dropped += by;
  };
  const counting = (store) => ({
    ...store,
    read(kind, ids) {
      if (kind === "instance") totals.read += ids.length;
      return store.read(kind, ids);
    },
    readShort(kind, ids, bytes) {
      if (kind === "instance") totals.read += ids.length;
      return store.readShort(kind, ids, bytes);
    },
  });
  for (let i = 0; i < servers; i++) {
    await cluster.start(1, {
      store: (store) => wrap(counting(store), cluster),
      meter: { count, observe() {} },
    });
    await virtualClock.sleep(2_000);
  }
  return { store: cluster.process(1).store, totals };
}

test("instances below the global floor leave the cache, and are deleted without loading most of them", async (t) => {
  const { store, totals } = await withLog(t);
  assert.ok((await countKept(store)) >= WRITES);
  assert.ok(store.stats().cached < WRITES / 4, `${store.stats().cached} records are cached`);
  const before = totals.read + store.stats().loads;
  await virtualClock.sleep(2 * KEEP_MS);
  const loaded = totals.read + store.stats().loads - before;
  assert.ok(loaded < WRITES / 8, `${loaded} records were loaded`);
  assert.ok(store.stats().cached < WRITES / 4, `${store.stats().cached} records are cached`);
  assert.equal(await countKept(store), 0);
});

test("the metric counts each deleted instance once, with gaps in the log and two servers", async (t) => {
  const { store, totals } = await withLog(t, { servers: 2, gaps: [16, 40, 41] });
  const kept = await countKept(store);
  assert.ok(kept >= WRITES - 3);
  await virtualClock.sleep(2 * KEEP_MS);
  assert.deepEqual([totals.dropped, await countKept(store)], [kept, 0]);
});

test("the search for the start of the log finds a lone record in few reads, and loads few records", async (t) => {
  const { store } = await withLog(t);
  const [record] = await store.read("instance", [names[0]]);
  await store.transact((tx) => {
    for (const slot of [9_003, ...Array.from({ length: 2_000 }, (_, i) => 20_001 + i)]) {
      const id = instanceId(1, slot);
      tx.put({ kind: "instance", id: instanceName(id), record: { ...record, id } });
    }
  });
  const loaded: number[] = [];
  const read = async (kind, ids) => {
    const records = await store.read(kind, ids);
    loaded.push(records.filter(Boolean).length);
    return records;
  };
  const gaps = [{ replica: 1, from: 10_000, to: 19_000 }];
  const lowest = await lowestKept({ limits: defaultLimits, store: { read } }, 1, 22_000, gaps);
  assert.ok(lowest < 9_003 && lowest >= 9_003 - 256, `${lowest}`);
  assert.ok(loaded.length < 70 && Math.max(...loaded) <= 16, `${loaded}`);
});

test("with a second for each read, a restarted server prunes its log without a read for each page", async (t) => {
  const slowly =
    (read) =>
    async (kind, ...rest) => {
      if (kind === "instance") await virtualClock.sleep(1_000);
      return read(kind, ...rest);
    };
  const reads = ["read", "readCached", "readShort"];
  const { store } = await withLog(t, {
    wrap: (store) => ({
      ...store,
      ...Object.fromEntries(reads.map((name) => [name, slowly(store[name])])),
    }),
  });
  await virtualClock.sleep(2 * KEEP_MS);
  assert.equal(await countKept(store), 0);
});

test("after a restart, the idle indexes of long and short instances are deleted", async (t) => {
  const cluster = await formed(t, { datacenters: 1, limits: { pruneEveryMs: 600_000 } });
  for (let i = 0; i < 40; i++)
    await cluster.propose(1, set(`key-${i}`, "x".repeat(i % 3 === 0 ? 20_000 : 1)));
  await virtualClock.sleep(2_000);
  await cluster.process(1).stop();
  const countIndexes = () =>
    [...cluster.datacenter(1).disk.records.keys()].filter((name) => /^x:.*key-/.test(name)).length;
  assert.equal(countIndexes(), 40);
  cluster.limits.pruneEveryMs = 500;
  await cluster.start(1);
  await virtualClock.sleep(2_000);
  assert.equal(countIndexes(), 0);
});

test("a late pass deletes at most 128 records at once, and keeps its place if that fails", async (t) => {
  const sizes: number[] = [];
  const wrap = (_store, { limits, formats, datacenter }) => {
    const { disk } = datacenter(1);
    const backend = memoryBackend(disk, { processId: "slow" });
    const commit = async (batch) => {
      const drops = batch.transactions.flatMap(({ drops }) => drops);
      const count = drops.filter((name) => name.startsWith("i:")).length;
      if (count > 0) await virtualClock.sleep(200);
      sizes.push(count);
      if (count > 64) throw new EpoxyError("notReady", "the store has not responded");
      return backend.commit(batch);
    };
    const codec = createChecksumCodec({ limits, formats });
    return createStore({ ...backend, commit }, { limits, codec, counter: disk.counter });
  };
  const { store } = await withLog(t, { wrap });
  await virtualClock.sleep(2 * KEEP_MS);
  assert.equal(Math.max(...sizes), 128);
  assert.equal(await countKept(store), 0);
});

test("a server stops promptly while it deletes many indexes from a slow store", async (t) => {
  const cluster = await formed(t, { datacenters: 1, limits: { pruneEveryMs: 600_000 } });
  for (let i = 0; i < 150; i++)
    await cluster.replica(1).propose({
      commands: Array.from({ length: 100 }, (_, k) => set(`${i}/${k}`, "x")),
      idempotencyKey: null,
      timeoutMs: 10_000,
    });
  await virtualClock.sleep(2_000);
  await cluster.process(1).stop();
  const { disk, hooks } = cluster.datacenter(1);
  const before = disk.records.size;
  cluster.limits.pruneEveryMs = 500;
  hooks.latency = () => virtualClock.sleep(100);
  const server = await cluster.start(1);
  for (let i = 0; disk.records.size > before - 2_000; i++, await virtualClock.sleep(50))
    assert.ok(i < 1_000, "nothing is pruned");
  const startMs = virtualClock.monotonicMs();
  await server.stop();
  const tookMs = virtualClock.monotonicMs() - startMs;
  assert.ok(tookMs < 2_000, `${tookMs} ms`);
});
