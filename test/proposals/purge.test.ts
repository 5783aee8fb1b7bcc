/** Purging tombstones (spec/TOMBSTONES.md) in a new cluster, a restored one, and a full store. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Key } from "../../protocol/types.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { codeOf, createMemoryCluster, set } from "../support/virtual-cluster.ts";

const HOUR_MS = 3_600_000;
const url = "http://site-1.test";
const purging = {
  clusterName: "test",
  name: "dc-1",
  peerUrl: url,
  apiUrl: url,
  purgeTombstones: true,
};

test("a cluster that is formed with purging levels off under a churn of new names", async (t) => {
  let hours = 0;
  const cluster = await createMemoryCluster({
    datacenters: 3,
    // Only the wall clocks skip ahead, because simulating days would take too long.
    wallMs: () => virtualClock.wallMs() + hours * HOUR_MS,
    limits: { bucketsEveryMs: 300, purgeEveryMs: 300 },
  });
  t.after(() => cluster.stop());
  await cluster.replica(1).bootstrap(purging);
  await cluster.form(3);
  const counts: number[] = [];
  for (; hours < 7 * 24; hours++) {
    const key = `actor-${hours}`;
    await cluster.propose(1 + (hours % 3), set(key, "x"));
    await cluster.propose(1 + (hours % 3), { kind: "delete", key });
    await virtualClock.sleep(1_000);
    for (const number of [1, 2, 3]) {
      const names = [...cluster.datacenter(number).disk.records.keys()];
      counts.push(names.filter((name) => name.startsWith("v:actor-")).length);
    }
  }
  // One name an hour: a store holds those of two purge days, of a little over 24 hours each.
  // docs/operating/sizing.md computes the steady size from this peak.
  const peak = Math.max(...counts);
  assert.ok(peak >= 48 && peak <= 54, `${peak} tombstones`);
});

for (const [what, prepare] of [
  ["an existing cluster", (cluster) => cluster.begin()],
  [
    "a cluster that begins with a backup",
    (cluster) =>
      cluster.process(1).store.transact((tx) => {
        tx.put({ kind: "value", id: "", record: { value: null, version: 2 ** 32 } });
      }),
  ],
]) {
  test(`a bootstrap with purging does not make ${what} purge`, async (t) => {
    const cluster = await createMemoryCluster({ datacenters: 1 });
    t.after(() => cluster.stop());
    await prepare(cluster);
    await cluster.replica(1).bootstrap(purging);
    const { epoch, purgesTombstones } = cluster.replica(1).report();
    assert.deepEqual([epoch, purgesTombstones], [1, false]);
  });
}

test("a cluster that begins with a backup purges from its first epoch on, above the floor of the backup", async (t) => {
  const cluster = await createMemoryCluster({ datacenters: 1 });
  t.after(() => cluster.stop());
  await cluster.process(1).store.transact((tx) => {
    tx.put({ kind: "value", id: "", record: { value: null, version: 2 ** 32, note: 12 } });
    tx.put({ kind: "value", id: "deleted", record: { value: null, version: 4 } });
  });
  await cluster.begin();
  const replica = cluster.replica(1);
  assert.equal(replica.report().purgesTombstones, true);
  for (const [key, version] of [
    ["forgotten", 13],
    ["deleted", 5],
  ] as const) {
    await cluster.propose(1, set(key, "x"));
    assert.equal((await replica.read(key as Key, "linearizable", 5_000)).version, version, key);
  }
});

test("a tombstone is purged in a store that refuses even deletes", async (t) => {
  const cluster = await createMemoryCluster({ datacenters: 1 });
  t.after(() => cluster.stop());
  const { store } = cluster.process(1);
  await store.transact((tx) => {
    tx.put({ kind: "value", id: "", record: { value: null, version: 2 ** 32, note: 12 } });
    tx.put({ kind: "value", id: "deleted", record: { value: null, version: 4 } });
  });
  await cluster.begin();
  cluster.datacenter(1).disk.capacityBytes = 1_000;
  let code = "none";
  for (let i = 0; i < 100 && code === "none"; i++)
    code = await codeOf(cluster.propose(1, { kind: "delete", key: "k".repeat(1_000) }));
  assert.equal(code, "storageFull");
  await cluster.propose(1, { kind: "forget", key: "deleted", version: 4 });
  assert.deepEqual(await store.read("value", ["deleted"]), [null]);
});
