import assert from "node:assert/strict";
import { test } from "node:test";
import { lowestKept } from "../../proposals/sync/prune.ts";
import { instanceId, instanceName } from "../../protocol/ids.ts";
import { defaultLimits } from "../../protocol/limits.ts";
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
async function withLog(t, { servers = 1, gaps = [] } = {}) {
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
  });
  for (let i = 0; i < servers; i++) {
    await cluster.start(1, { store: counting, meter: { count, observe() {} } });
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

test("the search for the start of the log finds a lone record in few reads, and loads few records", async () => {
  const hasRecord = (slot: number) => slot === 9_003 || (slot > 20_000 && slot <= 22_000);
  const totals = { reads: 0, loadedMax: 0 };
  const read = async (_kind, ids) => {
    const records = ids.map((id) => (hasRecord(Number(id.split(".")[1])) ? {} : null));
    totals.reads++;
    totals.loadedMax = Math.max(totals.loadedMax, records.filter(Boolean).length);
    return records;
  };
  const gaps = [{ replica: 1, from: 10_000, to: 19_000 }];
  const lowest = await lowestKept({ limits: defaultLimits, store: { read } }, 1, 22_000, gaps);
  assert.ok(lowest < 9_003 && lowest >= 9_003 - 256, `${lowest}`);
  assert.ok(totals.reads < 70 && totals.loadedMax <= 16, JSON.stringify(totals));
});
