/** `GET /v1/kv` below its route: pages of this replica's keys. */
import assert from "node:assert/strict";
import { describe, type TestContext, test } from "node:test";
import type { ListInput } from "../../proposals/api.ts";
import { defaultLimits, fixedLimits } from "../../protocol/limits.ts";
import type { Key } from "../../protocol/types.ts";
import { bytes, formed, type MemoryCluster, set } from "../support/virtual-cluster.ts";
import { put, putAll, withoutLiveIndex } from "./store-harness.ts";

const requested: ListInput = {
  prefix: "",
  after: null,
  limit: 1_000,
  delimiter: "",
  read: "local",
  timeoutMs: 5_000,
};

/** The keys of each page. */
async function pagesOf(
  cluster: MemoryCluster,
  prefix: string,
  limit: number,
  timeoutMs = 5_000,
): Promise<string[][]> {
  const pages: string[][] = [];
  for (let after: Key | null = null; ; ) {
    const { entries, next } = await cluster
      .replica(1)
      .list({ ...requested, prefix, after, limit, timeoutMs });
    pages.push(entries.map(({ key }) => key));
    if (next === null) return pages;
    after = next;
  }
}

/**
 * @returns a function that returns the keys whose records were read from the disk since its last
 *   call
 */
function trackReads(t: TestContext, cluster: MemoryCluster): () => string[] {
  const { mock } = t.mock.method(cluster.datacenter(1).disk.records, "get");
  return () => {
    const keys = mock.calls.flatMap(({ arguments: [name] }) =>
      /^v:./.test(name) ? [name.slice(2)] : [],
    );
    mock.resetCalls();
    return keys;
  };
}

test("a page of large values ends after a few MiB, and the next one continues from there", async (t) => {
  const cluster = await formed(t, { datacenters: 1 });
  const value = "v".repeat(fixedLimits.valueBytesMax);
  const names = Array.from({ length: 10 }, (_, i) => `large/${i}`);
  for (const name of names) await cluster.propose(1, set(name, value));
  const pages = await pagesOf(cluster, "large/", 1_000);
  assert.deepEqual(pages.flat(), names);
  for (const page of pages)
    assert.ok(
      page.length > 0 && page.length * fixedLimits.valueBytesMax <= defaultLimits.pageBytesMax,
    );
});

test("a page of small values is filled to the limit, and omits tombstones", async (t) => {
  const cluster = await formed(t, { datacenters: 1 });
  const names = Array.from({ length: 300 }, (_, i) => `k${1_000 + i}`);
  const commands = names.map((name) => set(name, name));
  await cluster.replica(1).propose({ commands, idempotencyKey: null, timeoutMs: 5_000 });
  for (const name of ["k1003", "k1299"])
    await cluster.propose(1, { kind: "delete", key: name as Key });
  const pages = await pagesOf(cluster, "k", 200);
  assert.deepEqual(pages, [
    names.filter((name) => name !== "k1003").slice(0, 200),
    names.slice(201, 299),
  ]);
  const [first] = (await cluster.replica(1).list({ ...requested, limit: 1 })).entries;
  assert.deepEqual(first, { key: "k1000", value: bytes("k1000"), version: 1 });
});

test("a list reads no tombstone unless it asks for them", async (t) => {
  const cluster = await formed(t, { datacenters: 1 });
  const { store } = cluster.process(1);
  const deleted = Array.from({ length: 900 }, (_, i) => `jobs/${1_000 + i}`);
  await store.transact(
    putAll(...deleted.map((name) => put(name, null, 2)), put("jobs/next", "1", 1)),
  );
  const keysRead = trackReads(t, cluster);
  for (const input of [
    {},
    { delimiter: "/" },
    { prefix: "jobs/", read: "linearizable" as const },
  ]) {
    const { entries, folders, next } = await cluster.replica(1).list({ ...requested, ...input });
    assert.deepEqual([entries.length + folders.length, next], [1, null]);
    assert.deepEqual(keysRead(), ["jobs/next"]);
  }
  const { entries } = await cluster.replica(1).list({ ...requested, tombstones: true });
  assert.deepEqual(
    entries.map(({ key }) => key),
    [...deleted, "jobs/next"],
  );
});

test("without the index of live keys, it skips tombstones in batches, and returns an empty page only at the scan or time limit", async (t) => {
  const cluster = await formed(t, { datacenters: 1 });
  Object.assign(cluster.limits, { listNamesMax: 300, listEmptyMs: 60_000 });
  const { store } = cluster.process(1);
  const names = Array.from({ length: 1_000 }, (_, i) => `jobs/${1_000 + i}`);
  await store.transact(
    putAll(...names.map((name) => put(name, null, 2)), put("jobs/next", "1", 1)),
  );
  withoutLiveIndex(cluster.datacenter(1).disk);
  const read = t.mock.getter(cluster.datacenter(1).disk, "live");
  assert.deepEqual(await pagesOf(cluster, "jobs/", 1, 240_000), [["jobs/next"]]);
  assert.ok(read.mock.callCount() < 20, `${read.mock.callCount()}`);
  assert.deepEqual(await pagesOf(cluster, "jobs/", 1, 0), [[], [], ["jobs/next"]]);
  cluster.limits.listEmptyMax = 2;
  assert.deepEqual(await pagesOf(cluster, "jobs/", 1, 240_000), [[], ["jobs/next"]]);
});

describe("one level of a tree", () => {
  const names = [
    "a",
    "a/1",
    "a/2/x",
    "a/2/y",
    "a/3",
    "a/4/gone",
    "a/5/gone",
    "a/5/there",
    "a/\xff/z",
    "a0",
    "b/1",
  ];
  const listed = async (cluster: MemoryCluster, input: Partial<ListInput>) => {
    const found: string[][] = [];
    for (let after: Key | null = null; ; ) {
      const { entries, folders, next } = await cluster
        .replica(1)
        .list({ ...requested, delimiter: "/", ...input, after });
      found.push([...entries.map(({ key }) => key), ...folders].sort());
      if (next === null) return found;
      after = next;
    }
  };

  for (const index of ["with", "without"])
    test(`has the keys there, and the folders that have keys, in pages of any size, ${index} the index of live keys`, async (t) => {
      const cluster = await formed(t, { datacenters: 1 });
      if (index === "without") withoutLiveIndex(cluster.datacenter(1).disk);
      for (const name of names) await cluster.propose(1, set(name, "v"));
      for (const name of names.filter((name) => name.endsWith("gone")))
        await cluster.propose(1, { kind: "delete", key: name as Key });
      const below = ["a/1", "a/2/", "a/3", "a/5/", "a/\xff/"];
      assert.deepEqual(await listed(cluster, { prefix: "a/" }), [below]);
      assert.deepEqual(await listed(cluster, {}), [["a", "a/", "a0", "b/"]]);
      assert.deepEqual(await listed(cluster, { prefix: "a" }), [["a", "a/", "a0"]]);
      assert.deepEqual(await listed(cluster, { prefix: "a/2" }), [["a/2/"]]);
      assert.deepEqual(await listed(cluster, { prefix: "", delimiter: "/2/" }), [
        ["a", "a/1", "a/2/", "a/3", "a/5/there", "a/\xff/z", "a0", "b/1"],
      ]);
      for (const limit of [1, 2, 3, 4]) {
        const pages = await listed(cluster, { prefix: "a/", limit });
        assert.deepEqual(pages.flat(), below);
        assert.ok(pages.every(({ length }) => length <= limit));
      }
    });

  test("does not read a large folder", async (t) => {
    const cluster = await formed(t, { datacenters: 1 });
    const { store } = cluster.process(1);
    const many = Array.from({ length: 5_000 }, (_, i) => put(`a/many/${10_000 + i}`, "v", 1));
    await store.transact(putAll(...many, put("a/z", "v", 1)));
    const keysRead = trackReads(t, cluster);
    assert.deepEqual(await listed(cluster, { prefix: "a/" }), [["a/many/", "a/z"]]);
    assert.deepEqual(keysRead(), ["a/many/10000", "a/z"]);
  });
});
