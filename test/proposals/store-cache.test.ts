import assert from "node:assert/strict";
import { test } from "node:test";
import type { Transaction } from "../../proposals/ports.ts";
import { NO_DEPS } from "../../protocol/deps.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import type { Command, InstanceRecord, Key, Write } from "../../protocol/types.ts";
import { type CacheEntry, createCache, GUESSED_ABSENT } from "../../store/cache.ts";
import { afterPrefix, openMember, openMemberId } from "../../store/keys.ts";
import { createMemoryDisk, type MemoryStore, openMemoryStore } from "../../store/memory.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { increment, instance, put, putAll } from "./store-harness.ts";

const entry = (confirmed: boolean, bytes = 1): CacheEntry => {
  return { tag: null, record: null, bytes, confirmed, builtOn: null, hash: null, generation: 0 };
};

test("the cache stays within its entry limit, and evicts neither recently used nor unconfirmed entries", () => {
  const cache = createCache({ entriesMax: 10, bytesMax: 1000 });
  const waiting = entry(false);
  cache.set("value", "waiting", waiting);
  cache.set("value", "used", entry(true));
  for (let i = 0; i < 100; i++) {
    cache.set("value", `${i}`, entry(true));
    assert.notEqual(cache.get("value", "used"), undefined);
    assert.ok(cache.count() <= 12, `${cache.count()}`);
  }
  assert.equal(cache.get("value", "waiting"), waiting);
  assert.equal(cache.get("value", "0"), undefined);
  waiting.confirmed = true;
  for (let i = 0; i < 20; i++) cache.set("value", `${i}`, entry(true));
  assert.equal(cache.get("value", "waiting"), undefined);
});

test("an entry that was just read can be replaced, in either generation", () => {
  const cache = createCache({ entriesMax: 16, bytesMax: 1000 });
  const latest = new Map<string, CacheEntry>();
  const everFound = new Set<boolean>();
  for (let i = 0; i < 2_000; i++) {
    const id = `${(i * i) % 23}`;
    const found = cache.get("value", id);
    everFound.add(found === undefined);
    if (found !== undefined) assert.equal(found, latest.get(id));
    // Others move the entry that was found to the old generation.
    if (i % 3 === 0)
      for (let other = 0; other < 9; other++) cache.set("value", `other${other}`, entry(true));
    const next = entry(true);
    const before = i % 3 === 0 ? cache.get("value", id) : found;
    cache.set("value", id, next, i % 5 === 0 ? null : (before ?? GUESSED_ABSENT));
    latest.set(id, next);
    assert.equal(cache.get("value", id), next);
    assert.ok(cache.count() <= 17, `${cache.count()}`);
  }
  assert.equal(everFound.size, 2);
  cache.dropConfirmed();
  assert.equal(cache.count(), 0);
});

test("a transaction that lost a race loads again only what another process has changed", async () => {
  const storage = createMemoryDisk();
  const [store, other] = ["a", "b"].map((processId) =>
    openMemoryStore({ disk: storage, processId, cacheEntriesMax: 10 }),
  ) as [MemoryStore, MemoryStore];
  const names = Array.from({ length: 100 }, (_, i) => `${i}`);
  await other.transact(putAll(...names.map((name) => put(name, "", 1))));
  let isOver = false;
  const busy = (async () => {
    while (!isOver) await other.transact(increment("n"));
  })();
  await store.transact((tx) => {
    tx.need(() => names.map((id) => ({ kind: "value", id })));
    for (const name of names) tx.get("value", name);
    increment("n")(tx);
  });
  isOver = true;
  await busy;
  const { lostRaces, loads } = store.stats();
  assert.ok(lostRaces > 0 && loads <= 101 + 2 * lostRaces, `${loads} loads, ${lostRaces} races`);
});

test("a limit on attempts ends a transaction in progress at its first conflict", async () => {
  const disk = createMemoryDisk();
  const [store, other] = ["a", "b"].map((processId) => openMemoryStore({ disk, processId }));
  await store.transact(increment("n"));
  await other.transact(increment("n"));
  const inProgress = store.transact(increment("n"));
  store.limitAttempts(2);
  await assert.rejects(inProgress, { code: "notReady" });

  // One that begins under the limit may refresh a stale cache.
  await store.transact(increment("n"));
  await other.transact(increment("n"));
  assert.equal(await store.transact(increment("n")), 4);
  assert.equal(store.stats().lostRaces, 2);
});

test("a new transaction does not read the writes of one that depends on the loser of a race", async () => {
  const storage = createMemoryDisk();
  const latency = () => virtualClock.sleep(10);
  const store = openMemoryStore({ disk: storage, processId: "p", latency });
  const other = openMemoryStore({ disk: storage, processId: "q", latency });
  const count = (...names: string[]) => names.map((name) => increment(name));
  const together = (steps: ReturnType<typeof count>) => (tx: Transaction) =>
    void steps.map((step) => step(tx));
  await store.transact(together(count("a", "b", "c")));
  await other.transact(increment("a"));
  const runs = { first: 0, third: 0 };
  let third: Promise<unknown> | undefined;
  const first = store.transact((tx) => {
    // It has just lost its race for "a". The second, which built on its "b", has not lost yet.
    if (++runs.first === 2)
      third = store.transact((tx) => {
        runs.third++;
        return increment("c")(tx);
      });
    together(count("a", "b"))(tx);
  });
  await virtualClock.sleep(5);
  await Promise.all([first, store.transact(together(count("b", "c")))]);
  await third;
  assert.equal(runs.third, 1);
  const versions = await other.read("value", ["a", "b", "c"]);
  assert.deepEqual(
    versions.map((record) => record?.version),
    [3, 3, 3],
  );
});

test("a pruned record leaves the cache, unless it was written again meanwhile", async () => {
  const store = openMemoryStore({ disk: createMemoryDisk(), processId: "a" });
  const pruned = instance(1, 1);
  const rewritten = instance(1, 2);
  await store.transact(putAll(pruned, rewritten));
  const pruning = store.transact(
    putAll({ ...pruned, record: null }, { ...rewritten, record: null }),
  );
  await Promise.all([pruning, store.transact(putAll(rewritten))]);
  assert.equal(store.stats().cached, 1);
  assert.deepEqual(await store.readCached("instance", [pruned.id, rewritten.id]), [
    null,
    rewritten.record,
  ]);
});

test("the cache stays within its byte limit", () => {
  const cache = createCache({ entriesMax: 1000, bytesMax: 1000 });
  for (let i = 0; i < 100; i++) cache.set("value", `${i}`, entry(true, 100));
  assert.ok(cache.count() <= 11, `${cache.count()}`);
  cache.set("value", "large", entry(true, 5000));
  assert.notEqual(cache.get("value", "large"), undefined);
  cache.set("value", "unsure", entry(false));
  cache.dropConfirmed();
  assert.equal(cache.count(), 1);
});

for (const kind of ["checkAndSet", "attach"]) {
  test(`a record of many short values counts by its size in memory, not in storage: ${kind}`, async () => {
    const store = openMemoryStore({ disk: createMemoryDisk(), processId: "p" });
    const values = Array.from({ length: fixedLimits.expectValuesMax }, () => new Uint8Array(1));
    const written =
      kind === "attach" ? { lease: "1".repeat(32), value: new Uint8Array(1) } : { newValue: null };
    const command = {
      kind,
      key: "k" as Key,
      expect: { kind: "oneOf", values },
      ...written,
    } as Command;
    const initPayload = {
      seq: 1,
      entries: [{ commands: Array.from({ length: 31 }, () => command), idempotency: null }],
    };
    for (let position = 1; position <= 100; position++) {
      const write = instance(1, position) as Extract<Write, { kind: "instance" }>;
      await store.transact(
        putAll({
          ...write,
          record: { ...(write.record as InstanceRecord), initPayload, initDeps: NO_DEPS },
        }),
      );
    }
    // 3.2 MB each in 64 MiB, though 100 of them are encoded in 5.
    assert.ok(store.stats().cached <= 22, `${store.stats().cached}`);
  });
}

test("members of the open set sort as ids do", () => {
  const ids = [1, 255, 256, 2 ** 31, 2 ** 32, 2 ** 40 + 1, 8191 * 2 ** 40 + 2 ** 40 - 1];
  assert.deepEqual(ids.map(openMember).map(openMemberId), ids);
  assert.deepEqual(ids.map(openMember).toSorted(), ids.map(openMember));
});

test("afterPrefix returns the exclusive upper bound of a prefix, or null if there is none", () => {
  assert.deepEqual(["a", "a\xff", "\xff", ""].map(afterPrefix), ["b", "b", null, null]);
});
