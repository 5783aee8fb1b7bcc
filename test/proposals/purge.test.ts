/** Purging tombstones after a restore (spec/TOMBSTONES.md step 10), and in a full store. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Key } from "../../protocol/types.ts";
import { codeOf, createMemoryCluster, set } from "../support/virtual-cluster.ts";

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
