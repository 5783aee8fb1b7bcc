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

/** Restarts the process, since a replica copies the methods of its store. */
async function spyOnStore(t: TestContext, cluster: MemoryCluster) {
  await cluster.process(1).stop();
  let spies: Record<"recordIds" | "read", ReturnType<typeof t.mock.fn>>;
  await cluster.start(1, {
    store(real) {
      spies = { recordIds: t.mock.fn(real.recordIds), read: t.mock.fn(real.read) };
      return { ...real, ...spies };
    },
  });
  return spies;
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
  const { recordIds } = await spyOnStore(t, cluster);
  assert.deepEqual(await pagesOf(cluster, "jobs/", 1, 240_000), [["jobs/next"]]);
  const reads = recordIds.mock.calls.filter(({ arguments: [, range] }) => range.prefix === "jobs/");
  assert.ok(reads.length > 0 && reads.length < 20, `${reads.length}`);
  assert.deepEqual(await pagesOf(cluster, "jobs/", 1, 0), [[], [], ["jobs/next"]]);
  cluster.limits.listEmptyMax = 2;
  assert.deepEqual(await pagesOf(cluster, "jobs/", 1, 240_000), [[], ["jobs/next"]]);
});

describe("the reads of a full page", () => {
  async function readsOf(t: TestContext, { keyBytes, valueBytes }) {
    const cluster = await formed(t, { datacenters: 1 });
    const { store } = cluster.process(1);
    const names = Array.from({ length: 1_100 }, (_, i) => `p/${1_000 + i}`.padEnd(keyBytes, "k"));
    await store.transact(putAll(...names.map((name) => put(name, "v".repeat(valueBytes), 1))));
    const { recordIds, read } = await spyOnStore(t, cluster);
    const { entries } = await cluster.replica(1).list({ ...requested, prefix: "p/" });
    assert.deepEqual(
      entries.map(({ key }) => key),
      names.slice(0, 1_000),
    );
    const ofValues = ({ mock }) =>
      mock.calls.flatMap(({ arguments: [kind, what] }) =>
        kind === "value" && (what.prefix ?? what[0])?.startsWith("p/") ? [what] : [],
      );
    return {
      names: ofValues(recordIds).map(({ limit }) => limit),
      values: ofValues(read).map(({ length }) => length),
    };
  }

  test("take the names of small keys at once, and one value more than the page has", async (t) => {
    assert.deepEqual(await readsOf(t, { keyBytes: 8, valueBytes: 10 }), {
      names: [32, 969],
      values: [32, 128, 128, 128, 128, 128, 128, 128, 73],
    });
  });

  test("take few long keys and their values at once, since writes wait behind them", async (t) => {
    const { names, values } = await readsOf(t, { keyBytes: 1_024, valueBytes: 10 });
    assert.deepEqual([Math.max(...names), Math.max(...values)], [127, 32]);
  });
});

describe("a count", () => {
  /** The count of each page. */
  async function countsOf(cluster: MemoryCluster, input: Partial<ListInput>): Promise<number[]> {
    const counts: number[] = [];
    for (let after: Key | null = null; ; ) {
      const { count, entries, folders, next } = await cluster
        .replica(1)
        .list({ ...requested, limit: Infinity, countOnly: true, ...input, after });
      counts.push(count ?? entries.length + folders.length);
      if (next === null) return counts;
      after = next;
    }
  }

  test("reads no record, and takes thousands of keys in a page", async (t) => {
    const cluster = await formed(t, { datacenters: 1 });
    const many = Array.from({ length: 16_000 }, (_, i) => put(`k${10_000 + i}`, "v", 1));
    await cluster.process(1).store.transact(putAll(...many));
    const keysRead = trackReads(t, cluster);
    assert.deepEqual(await countsOf(cluster, { prefix: "k", read: "linearizable" }), [15_488, 512]);
    assert.deepEqual(keysRead(), []);
  });

  for (const index of ["with", "without"])
    test(`agrees with the list in each page, ${index} the index of live keys`, async (t) => {
      const cluster = await formed(t, { datacenters: 1 });
      if (index === "without") withoutLiveIndex(cluster.datacenter(1).disk);
      const keys = Array.from({ length: 600 }, (_, i) => (i < 300 ? `a/${i % 6}/${i}` : `a/${i}`));
      const writes = keys.map((key, i) => put(key, i % 3 === 0 ? null : "v", 1));
      await cluster.process(1).store.transact(putAll(...writes, put("b", "v", 1)));
      for (const range of [{}, { prefix: "a/" }, { prefix: "a/", delimiter: "/" }, { prefix: "c" }])
        for (const tombstones of [false, true])
          for (const limit of [1, 100, 1_000]) {
            const input = { ...range, tombstones, limit };
            const listed = await countsOf(cluster, { ...input, countOnly: false });
            assert.deepEqual(await countsOf(cluster, input), listed, JSON.stringify(input));
          }
    });

  test("includes a key whose record is lost, until a list has found the loss", async (t) => {
    const cluster = await formed(t, { datacenters: 1 });
    for (const key of ["kept", "lost"]) await cluster.propose(1, set(key, "v"));
    cluster.datacenter(1).disk.records.delete("v:lost");
    assert.deepEqual(await countsOf(cluster, {}), [2]);
    await assert.rejects(pagesOf(cluster, "", 10), /has lost records/);
    await assert.rejects(countsOf(cluster, {}), /has lost records/);
  });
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
