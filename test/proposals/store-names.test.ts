/**
 * The names of replicated records in Redis: leaves beside a plain set, the move to them, and what
 * they save.
 */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { Redis } from "ioredis";
import { defaultLimits } from "../../protocol/limits.ts";
import type { Key } from "../../protocol/types.ts";
import { createRng, type Rng } from "../../sim/random.ts";
import type { DatabaseStore } from "../../store/database.ts";
import { openRedisStore } from "../../store/redis/store.ts";
import { noLog as log } from "../support/log.ts";
import { startRedis, type TestRedis } from "../support/redis.ts";
import { seed } from "../support/seed.ts";
import { changeExample } from "../support/wire-examples.ts";
import { completeLiveIndex, put, putAll } from "./store-harness.ts";

async function start(t: TestContext, args: readonly string[] = []) {
  const redis = await startRedis({ args });
  t.after(() => redis.stop());
  const open = async (processId: string) => {
    const store = await openRedisStore({ url: redis.url, processId, log, prefix: "t\xe9st:" });
    t.after(() => store.close());
    return store;
  };
  return { redis, open };
}

/** Keys that are present, in order. Every name in the store has the letter of keys before it. */
type Model = { readonly keys: Set<string> };

/**
 * Mostly short and close together, so that leaves split and join; some are as long as keys may be,
 * and one is empty.
 */
function randomKey(rng: Rng): string {
  if (rng.chance(0.02)) return `\xff${"n".repeat(rng.between(60, 1023))}`;
  return rng.chance(0.01)
    ? ""
    : String.fromCharCode(rng.between(0, 255), rng.between(0, 3) * 85, rng.between(0, 3));
}

/** Adds more than it deletes, or the other way round. */
async function change(
  store: DatabaseStore,
  { keys }: Model,
  rng: Rng,
  grows: boolean,
): Promise<void> {
  const first = rng.between(0, 255);
  const ascending = Array.from(
    { length: 40 },
    (_, i) => `${String.fromCharCode(first)}\x02${String.fromCharCode(100 + i)}`,
  );
  const adds = rng.chance(0.1)
    ? ascending
    : Array.from({ length: grows ? 60 : 10 }, () => randomKey(rng));
  const drops = [...keys].filter(() => rng.chance(grows ? 0.01 : 0.08));
  await store.transact((tx) => {
    for (const key of adds) tx.put(put(key, "1", 1));
    for (const key of drops) tx.put({ kind: "value", id: key as Key, record: null });
  });
  for (const key of adds) keys.add(key);
  for (const key of drops) keys.delete(key);
}

async function compare(store: DatabaseStore, { keys }: Model, rng: Rng): Promise<void> {
  const all = [...keys].map((key) => `k${key}`).sort((a, b) => (a < b ? -1 : 1));
  assert.equal((await store.summary()).records, all.length);
  assert.deepEqual(await store.stateNames({ prefix: "", after: null, limit: 100_000 }), all);
  for (let i = 0; i < 20; i++) {
    const prefix = `k${randomKey(rng).slice(0, rng.between(0, 2))}`;
    const after = `k${randomKey(rng)}`;
    const limit = rng.between(1, 300);
    const wanted = all.filter((name) => name.startsWith(prefix) && name > after).slice(0, limit);
    assert.deepEqual(
      await store.stateNames({ prefix, after, limit }),
      wanted,
      JSON.stringify({ prefix, after, limit }),
    );
  }
}

async function encodings({ url }: TestRedis): Promise<string[]> {
  const client = new Redis(url);
  const leaves = (await client.callBuffer("KEYS", "*s:leaves:*")) as Buffer[];
  const found = await Promise.all(leaves.map((leaf) => client.object("ENCODING", leaf)));
  client.disconnect();
  return found.map(String);
}

for (const args of [[], ["--zset-max-listpack-entries", "8"]])
  test(`names in leaves are those of a plain set ${args.join(" ")}: SEED=${seed}`, async (t) => {
    const { redis, open } = await start(t, args);
    const store = await open("a");
    const model = { keys: new Set<string>() };
    const rng = createRng(`${seed}`);
    for (let round = 0; round < 120; round++) {
      await change(store, model, rng, round % 60 < 40);
      await store.moveNames(rng.between(1, 200), rng.pick([0, 1 / 16]));
      if (round % 10 === 9) await compare(store, model, rng);
    }
    assert.ok(model.keys.size > 300, `${model.keys.size} names`);
    const compact = (await encodings(redis)).filter((encoding) => encoding === "listpack").length;
    assert.ok(args.length > 0 || compact > 1, `${compact} compact leaves`);
    while (await store.moveNames(1)) {}
    await compare(store, model, rng);
    await store.transact((tx) => {
      for (const key of model.keys) tx.put({ kind: "value", id: key as Key, record: null });
    });
    assert.deepEqual(await store.stateNames({ prefix: "", after: null, limit: 9 }), []);
    assert.ok((await encodings(redis)).length === 0, "no empty leaf stays");
  });

test(`two processes index tombstones while keys change and Redis is killed: SEED=${seed}`, async (t) => {
  const { redis, open } = await start(t);
  const rng = createRng(`${seed}`);
  const isLive = new Map<string, boolean>();
  const keysThat = (live: boolean) =>
    [...isLive.keys()].filter((key) => isLive.get(key) === live).sort();
  const all = { after: null, limit: 10_000 };
  let stores = [await open("a"), await open("b")];
  for (let round = 0; round < 60; round++) {
    const keys = [
      ...Array.from({ length: 30 }, () => randomKey(rng)),
      ...[...isLive.keys()].filter(() => rng.chance(0.03)),
    ];
    const writes = keys.map((key) =>
      rng.pick([put(key, "1", 1), put(key, null, 2), { kind: "value", id: key, record: null }]),
    );
    for (const { id, record } of writes)
      record === null ? isLive.delete(id) : isLive.set(id, record.value !== null);
    const steps = stores.map((store) =>
      store.buildLiveIndex(round < 25 ? 8 : 9, rng.between(1, 60)),
    );
    await Promise.all([
      ...steps,
      rng.pick(stores).transact(putAll(...writes)),
      stores[0].moveNames(rng.between(1, 100)),
    ]);
    if (round === 32) {
      await redis.kill();
      await Promise.all(stores.map((store) => store.close()));
      await redis.restart();
      stores = [await open("c"), await open("d")];
    }
    if (round % 6 < 5) continue;
    await compare(stores[0], { keys: new Set(isLive.keys()) }, rng);
    assert.deepEqual(
      (await stores[0].recordIds("value", { ...all, live: true })).filter((key) => isLive.get(key)),
      keysThat(true),
    );
  }
  const [store] = stores;
  await completeLiveIndex(store);
  assert.deepEqual(await store.recordIds("value", { ...all, live: true }), keysThat(true));
  assert.deepEqual(await store.tombstones.keys(all), keysThat(false));
  assert.equal((await store.tombstones.count()).count, keysThat(false).length);
});

test("names after an empty leaf are listed", async (t) => {
  const { open } = await start(t);
  const store = await open("a");
  const add = (letter: string, count: number) =>
    store.transact((tx) => {
      for (let i = 0; i < count; i++) tx.put(put(`${letter}${i + 100}`, "1", 1));
    });
  await add("a", 96);
  await add("c", 300);
  while (await store.moveNames(1)) {}
  // This one comes right after a filled leaf, whose names move on. That is enough for one step.
  await add("b", 1);
  await store.moveNames(1);
  assert.equal((await store.stateNames({ prefix: "k", after: null, limit: 1_000 })).length, 397);
});

test("INTEGRITY 1: the search for lost records writes nothing and expands no leaf, and works in a full Redis", async (t) => {
  const { redis, open } = await start(t);
  const store = await open("a");
  const admin = new Redis(redis.url);
  t.after(() => admin.disconnect());
  await store.transact((tx) => tx.put(put("in a leaf", "1", 1)));
  assert.ok(await store.moveNames(1));
  await store.transact((tx) => tx.put(put("in the large set", "1", 1)));
  const lost = ["in a leaf", "in the large set"];
  for (const key of lost) await admin.del(Buffer.from(`t\xe9st:v:${key}`, "latin1"));
  const changes = async () => /rdb_changes_since_last_save:(\d+)/.exec(await admin.info())[1];
  const before = await changes();
  for (const maxmemory of ["0", "1"]) {
    await admin.config("SET", "maxmemory", maxmemory);
    assert.deepEqual(
      await store.integrity.findLost("value", ["new", "n".repeat(64), ...lost]),
      lost,
    );
  }
  assert.equal(await changes(), before);
  await admin.config("SET", "maxmemory", "0");
  assert.deepEqual(await encodings(redis), ["listpack"]);
});

test(`INTEGRITY 1: one search finds every lost key among many new ones, wherever its name is: SEED=${seed}`, async (t) => {
  const { redis, open } = await start(t);
  const store = await open("a");
  const admin = new Redis(redis.url);
  t.after(() => admin.disconnect());
  const rng = createRng(`${seed}`);
  const model = { keys: new Set<string>() };
  await completeLiveIndex(store);
  for (let i = 0; i < 30; i++) {
    await change(store, model, rng, true);
    const deleted = [...model.keys].filter(() => rng.chance(0.02));
    await store.transact(putAll(...deleted.map((key) => put(key, null, 2))));
    if (i % 8 === 0) while (await store.moveNames(50)) {}
  }
  const lost = new Set([...model.keys].filter(() => rng.chance(0.2)));
  for (const key of lost) await admin.del(Buffer.from(`t\xe9st:v:${key}`, "latin1"));
  for (const key of [...lost].filter(() => rng.chance(0.3))) {
    // Neighbours on either side or on none, so that it begins, ends or is inside a run.
    const run = (stem: string) =>
      Array.from({ length: rng.pick([0, 1, 9, 40]) }, (_, i) => `${stem}\x09${i}`);
    const others = Array.from({ length: rng.pick([0, 0, 3, 200]) }, () => randomKey(rng));
    const last = key.charCodeAt(key.length - 1);
    const below = last > 0 ? key.slice(0, -1) + String.fromCharCode(last - 1) : key;
    const keys = [...new Set([...others, ...run(key), key, ...run(below)])];
    assert.deepEqual(
      await store.integrity.findLost("value", keys),
      keys.filter((each) => lost.has(each)),
    );
  }
  const reported = new Set<string>();
  store.integrity.onLoss((refs) => {
    for (const { id } of refs) reported.add(id);
  });
  store.dropCache();
  await store.transact((tx) => {
    const ids = [...model.keys, "new"];
    tx.need(() => ids.map((id) => ({ kind: "value", id })));
    for (const id of ids) tx.get("value", id);
    tx.append(changeExample);
  });
  assert.deepEqual(reported, lost);
});

test("names move into leaves once their share reaches a threshold, and each step resumes after the last", async (t) => {
  const { redis, open } = await start(t);
  const store = await open("a");
  const client = new Redis(redis.url);
  t.after(() => client.disconnect());
  const waiting = () => client.zrange(Buffer.from("t\xe9st:s:state", "latin1"), "0", "-1");
  const add = (keys: readonly string[]) =>
    store.transact(putAll(...keys.map((key) => put(key, "1", 1))));
  await add(Array.from({ length: 800 }, (_, i) => `${1_000 + i}`));
  while (await store.moveNames(1)) {}
  // Each of these belongs in a leaf of its own. Eight are 1 % of 800.
  const keys = Array.from({ length: 8 }, (_, i) => `${1_050 + 96 * i}a`);
  await add(keys.slice(1));
  assert.equal(await store.moveNames(1, 0.01), false);
  await add(keys.slice(0, 1));
  assert.equal(await store.moveNames(2, 0.01), true);
  await add(["1000a"]);
  assert.equal(await store.moveNames(5), true);
  assert.deepEqual(await waiting(), ["k1000a", `k${keys[7]}`]);
  for (const left of [["k1000a"], []]) {
    assert.equal(await store.moveNames(1), true);
    assert.deepEqual(await waiting(), left);
  }
  assert.equal((await store.summary()).records, 809);
});

test(`names are moved while they change, by processes that end and a Redis that is killed: SEED=${seed}`, async (t) => {
  const { redis, open } = await start(t);
  const model = { keys: new Set<string>() };
  const rng = createRng(`${seed}`);
  let store = await open("first");
  for (let i = 0; i < 50; i++) await change(store, model, rng, true);
  await compare(store, model, rng);
  for (let step = 0; step < 8; step++) {
    // How many names still wait depends on the seed, and on whether the interrupted steps took
    // effect.
    while (!(await store.moveNames(200))) await change(store, model, rng, true);
    await change(store, model, rng, rng.chance(0.5));
    await compare(store, model, rng);
    if (step % 3 === 0) {
      // The step may be complete or not begun when Redis ends, and its process never learns which.
      const cut = store.moveNames(200).catch(() => false);
      await redis.kill();
      await cut;
      await store.close();
      await redis.restart();
      store = await open(`after ${step}`);
      await compare(store, model, rng);
    }
  }
  // What each older build reads before it writes: it would look for no name in a leaf.
  const client = new Redis(redis.url);
  await assert.rejects(client.get(Buffer.from("t\xe9st:s:turn", "latin1")), /WRONGTYPE/);
  client.disconnect();
  for (let i = 0; i < 5; i++) await change(store, model, rng, false);
  await compare(store, model, rng);
});

test("a key with a name of 16 bytes and a value of 200 takes at most 400 bytes of Redis's memory", async (t) => {
  const { redis, open } = await start(t, ["--appendfsync", "no"]);
  const store = await open("a");
  const client = new Redis(redis.url);
  t.after(() => client.disconnect());
  const used = async () => Number(/^used_memory:(\d+)/m.exec(await client.info("memory"))?.[1]);
  // Nearly as many as the table of Redis has places for. What does not grow with the keys is shared
  // by all.
  const count = 60_000;
  const together = 500;
  const before = await used();
  for (let first = 0; first < count; first += together)
    await store.transact((tx) => {
      for (let i = first; i < first + together; i++)
        tx.put(
          put(((i * 2_654_435_761) % 2 ** 32).toString(16).padStart(16, "0"), "x".repeat(200), 1),
        );
    });
  while (await store.moveNames(defaultLimits.namesMovedAtOnce, defaultLimits.namesWaitingShare)) {}
  const bytes = ((await used()) - before) / count;
  t.diagnostic(`${bytes.toFixed(0)} bytes`);
  assert.ok(bytes <= 400, `${bytes}`);
});
