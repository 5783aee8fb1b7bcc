/** Concurrent readers share one ReadIndex request: PROPOSAL 60. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { keyFootprint } from "../../protocol/conflict.ts";
import type { Key } from "../../protocol/types.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { bytes, formed, type MemoryCluster, set, until } from "../support/virtual-cluster.ts";

/** A cluster that reports overload, so that the second reader waits to share a request. */
const busy = (t: Parameters<typeof formed>[0]) => formed(t, { busyShare: () => 1 });

describe("readers of a busy process", () => {
  test("share one request for all their keys, and each gets its own key's value", async (t) => {
    const cluster = await busy(t);
    for (const name of ["a", "b", "c"]) await cluster.propose(1, set(name, `of ${name}`));
    for (const name of ["a", "b", "c"]) await cluster.read(2, name);
    const requests: number[] = [];
    cluster.intercept(({ from, request }) => {
      if (from !== 2 || request.kind !== "readIndex") return "deliver";
      if (request.footprints.includes(keyFootprint("held" as Key))) return "lost";
      requests.push(request.footprints.length);
      return "deliver";
    });
    const crowd = await gather(cluster);
    const names = ["a", "b", "a", "c", "b", "nothing"];
    const values = await Promise.all(names.map((name) => cluster.read(2, name)));
    assert.deepEqual(values, ["of a", "of b", "of a", "of c", "of b", null]);
    // The same request went to each voter that was queried.
    assert.deepEqual([...new Set(requests)], [4]);
    cluster.intercept(null);
    await crowd.answered;
  });

  test("are not delayed by another reader's blocked key", async (t) => {
    const cluster = await busy(t);
    await cluster.propose(1, set("cold", "there"));
    await cluster.propose(1, set("hot", "before"));
    assert.equal(await cluster.read(1, "cold"), "there");
    // The voters have seen a write of the hot key that nobody can decide for now.
    cluster.intercept(({ request }) => {
      if (request.kind === "readIndex" || request.kind === "sync") return "deliver";
      return request.kind === "preAccept" ? "replyLost" : "lost";
    });
    const writing = cluster.propose(2, set("hot", "after"), 20_000);
    while (!(await seesOpen(cluster, 1))) await virtualClock.sleep(20);
    let hasHotResponded = false;
    const first = cluster.read(1, "cold");
    const hot = cluster.read(1, "hot", 20_000).finally(() => {
      hasHotResponded = true;
    });
    assert.deepEqual(await Promise.all([first, cluster.read(1, "cold")]), ["there", "there"]);
    assert.equal(hasHotResponded, false);
    cluster.intercept(null);
    assert.equal(await hot, "after");
    await writing;
  });

  test("get the sum of a key that others add to", async (t) => {
    const cluster = await busy(t);
    await cluster.propose(1, { kind: "add", key: "sum" as never, delta: 5n });
    await cluster.propose(1, { kind: "set", key: "plain" as never, value: bytes("p") });
    const [, sum, plain] = await Promise.all([
      cluster.read(1, "plain"),
      cluster.read(1, "sum"),
      cluster.read(1, "plain"),
    ]);
    assert.deepEqual([sum, plain], ["5", "p"]);
  });
});

test("counters that are read in one turn take two round trips, as one counter does", async (t) => {
  const cluster = await formed(t);
  const rounds = new Map([
    ["a", 0],
    ["b", 0],
  ]);
  // An unreachable member keeps the adds in the conflict index.
  cluster.intercept(({ from, to, request }) => {
    if (from === 3 || to === 3) return "lost";
    for (const [key, count] of rounds)
      if (request.kind === "readIndex" && request.footprints.includes(keyFootprint(key)))
        rounds.set(key, count + 1);
    return "deliver";
  });
  for (const key of rounds.keys()) await cluster.propose(1, { kind: "add", key, delta: 5n });
  assert.deepEqual(await Promise.all([cluster.read(1, "a"), cluster.read(1, "b")]), ["5", "5"]);
  assert.deepEqual([...rounds.values()], [2, 2]);
});

/**
 * Many readers at datacenter 2 whose requests get no response, so that the next reader expects a
 * batch. Resolves once all have sent.
 */
async function gather(cluster: MemoryCluster): Promise<{ readonly answered: Promise<unknown> }> {
  const held = Array.from({ length: 200 }, () => cluster.read(2, "held", 20_000));
  await virtualClock.sleep(150);
  return { answered: Promise.all(held) };
}

async function seesOpen(cluster: MemoryCluster, datacenter: number): Promise<boolean> {
  return (await cluster.process(datacenter).store.openInstances(null, 10)).length > 0;
}

const add = (delta: bigint) => ({ kind: "add", key: "sum" as Key, delta }) as const;

/**
 * An add completes without reaching datacenter 3, after the voters' replies (which know of no add
 * yet) and before it reads its own state. `meanwhile` decides what else happens, and when it reads.
 */
function beforeTheLook(
  cluster: MemoryCluster,
  meanwhile: (look: () => Promise<unknown>) => Promise<unknown>,
): void {
  const { store } = cluster.process(3);
  const { read } = store;
  let isFirst = true;
  store.read = async (kind, ids) => {
    if (kind !== "value" || !isFirst) return read.call(store, kind, ids) as never;
    isFirst = false;
    cluster.intercept(({ from, to }) => (from === 3 || to === 3 ? "lost" : "deliver"));
    await cluster.propose(1, add(1n));
    return (await meanwhile(() => read.call(store, kind, ids))) as never;
  };
}

/**
 * Something undecided would hold the floor back, and what stands above it would stay in the newest
 * part of the index.
 */
async function executeAllBefore(cluster: MemoryCluster): Promise<void> {
  await cluster.propose(2, set("other", "1"));
  const { store } = cluster.process(3);
  await until(
    "datacenter 3 has executed all before",
    async () => (await store.read("progress", [""]))[0]?.executed.length === 2,
  );
}

test("a sum includes every add that completed before its newest add began", async (t) => {
  const cluster = await formed(t);
  beforeTheLook(cluster, async (look) => {
    cluster.intercept(({ from, to }) =>
      (from === 1 && to === 3) || (from === 3 && to === 1) ? "lost" : "deliver",
    );
    await cluster.propose(2, add(10n));
    await until(
      "datacenter 3 has the second",
      async () => (await cluster.local(3, "sum")) !== null,
    );
    cluster.intercept(null);
    return look();
  });
  assert.equal(await cluster.read(3, "sum", 20_000), "11");
});

test("a sum is complete if the newest add has left the newest page of the index before the read", async (t) => {
  const cluster = await formed(t);
  Object.assign(cluster.limits, {
    indexEntriesMax: 2,
    indexLatest: 1,
    ownerTimeoutMs: 100,
  });
  await executeAllBefore(cluster);
  const gets: Promise<unknown>[] = [];
  beforeTheLook(cluster, async (look) => {
    cluster.intercept(({ from, to, request }) => {
      const isPartitioned =
        from + to === 4 || request.kind === "recover" || request.kind === "downloadInstances";
      return isPartitioned ? "lost" : "deliver";
    });
    await cluster.propose(2, add(10n));
    await until(
      "datacenter 3 has the second",
      async () => (await cluster.local(3, "sum")) === "10",
    );
    const found = await look();
    // Ordered after both, they wait for the first one at datacenter 3 and take the place of the
    // second.
    await until("the second has moved", async () => {
      gets.push(cluster.propose(2, { kind: "get", key: "sum" as Key }));
      await virtualClock.sleep(50);
      const [index] = await cluster.process(3).store.read("index", [keyFootprint("sum" as Key)]);
      return index?.entries.every(({ access }) => access === "read") === true;
    });
    cluster.intercept(null);
    return found;
  });
  assert.equal(await cluster.read(3, "sum", 20_000), "11");
  await Promise.all(gets);
});

test("a sum is complete if the newest add is executed everywhere and has left the index before the read", async (t) => {
  const cluster = await formed(t);
  await executeAllBefore(cluster);
  beforeTheLook(cluster, async (look) => {
    // Datacenter 3 reports its progress, and receives only the second one.
    cluster.intercept(({ from, to, request }) => {
      const isPartitioned = from === 1 && to === 3 && request.kind !== "sync";
      return isPartitioned || request.kind === "recover" || request.kind === "downloadInstances"
        ? "lost"
        : "deliver";
    });
    await cluster.propose(2, add(10n));
    await until(
      "datacenter 3 has the second",
      async () => (await cluster.local(3, "sum")) === "10",
    );
    await until(
      "it is dropped",
      async () =>
        (await cluster.process(3).store.read("index", [keyFootprint("sum" as Key)]))[0] === null,
    );
    const found = await look();
    cluster.intercept(null);
    return found;
  });
  assert.equal(await cluster.read(3, "sum", 20_000), "11");
});
