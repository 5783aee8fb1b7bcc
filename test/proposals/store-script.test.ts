/**
 * compare-and-write.lua and memory.ts are one program written twice: random batches of three
 * processes, put to both.
 */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { Redis } from "ioredis";
import { defaultLimits } from "../../protocol/limits.ts";
import { createRng, type Rng } from "../../sim/random.ts";
import type { Backend, BatchTransaction } from "../../store/backend.ts";
import { SETS } from "../../store/keys.ts";
import { createMemoryDisk, type MemoryDisk, memoryBackend } from "../../store/memory.ts";
import { parseOutcome } from "../../store/redis/pack.ts";
import { type Script, scriptsFor } from "../../store/redis/scripts.ts";
import { createSender, type Sender } from "../../store/redis/sender.ts";
import { noLog as log } from "../support/log.ts";
import { startRedis } from "../support/redis.ts";
import { seed } from "../support/seed.ts";
import { hangTimeoutMs } from "../support/wait.ts";

const PREFIX = "t\xe9st:";
/**
 * With the prefix they have 26 to 37 bytes, or about 384: a string is packed differently from 32
 * bytes on, and again from 384 on.
 */
const NAMES = [
  ...Array.from({ length: 12 }, (_, i) => `v:\xff${i}`.padEnd(21 + i, ".")),
  ...[378, 379].map((length) => "v:".padEnd(length, "\0")),
];
/** Several records of the conflict index are checked with one command. */
const INDEX_NAMES = Array.from({ length: 8 }, (_, i) => `x:${i}`);
/** So are other records, if they are known to be small. */
const INSTANCE_NAMES = Array.from({ length: 4 }, (_, i) => `i:${i}`);
const BATCHES = 300;

type Process = { readonly memory: Backend; readonly sender: Sender; batches: number };

async function openProcess(
  url: string,
  storage: MemoryDisk,
  processId: string,
): Promise<Process & { close(): void }> {
  const redis = new Redis(url, { enableOfflineQueue: false, lazyConnect: true });
  const sender = createSender({
    redis,
    script: scriptsFor({
      prefix: PREFIX,
      processId,
      changesMax: storage.changesMax,
      changesBytesMax: storage.changesBytesMax,
    }).compareAndWrite,
    options: { url, processId, log, prefix: PREFIX },
    limits: defaultLimits,
    checkDurability: async () => [],
  });
  await sender.open(hangTimeoutMs);
  const close = () => {
    sender.close();
    redis.disconnect();
  };
  return { memory: memoryBackend(storage, { processId }), sender, batches: 0, close };
}

const none = { adds: [], drops: [] };
const onlyDigest: BatchTransaction = {
  checks: [],
  claims: false,
  puts: [],
  drops: [],
  open: { ...none, upTo: [] },
  state: none,
  appends: [],
  digestDelta: 1n,
};

/**
 * Most of its checks hold for the stored state. A few do not, and those after another transaction
 * of the batch may not.
 *
 * @param writeShare scales its writes. With few, the transactions of a batch are often independent,
 *   and form a group
 */
function randomTransaction(rng: Rng, storage: MemoryDisk, writeShare: number): BatchTransaction {
  const some = (chance: number) =>
    [...NAMES, ...INSTANCE_NAMES, ...(rng.chance(0.5) ? INDEX_NAMES : [])].filter((name) =>
      rng.chance(name.startsWith("x:") ? 2.5 * chance : chance),
    );
  const members = (chance: number) => ["0", "1", "2", "3"].filter(() => rng.chance(chance));
  const tag = rng.id().slice(0, 12);
  const now = (name: string) =>
    Buffer.from(storage.records.get(name) ?? []).toString("latin1", 0, 12) || null;
  const bytesOf = () =>
    Buffer.from(tag + "\xff\0".repeat(rng.pick([0, 1, 3, 10, 185, 186, 2_000])), "latin1");
  const puts = some(0.2 * writeShare).map((name) => ({ name, bytes: bytesOf() }));
  return {
    checks: some(0.25).map((name) => ({
      name,
      tag: rng.chance(0.2 * writeShare) ? rng.pick([null, tag]) : now(name),
      heldBytes: rng.pick([300, 5_000]),
    })),
    claims: rng.chance(0.2),
    puts,
    drops: some(0.15 * writeShare ** 2).filter((name) => !puts.some((one) => one.name === name)),
    open: {
      adds: members(0.3),
      drops: members(0.1),
      upTo: rng.chance(0.1) ? [{ from: "1", to: "2" }] : [],
    },
    state: {
      adds: rng.chance(0.5) ? [`new ${rng.id()}`] : [],
      drops: storage.state.filter(() => rng.chance(0.05)),
    },
    appends: Array.from({ length: rng.pick([0, 0, 1, 2]) }, bytesOf),
    digestDelta: rng.pick([0n, 2n ** 128n - 1n, BigInt(`0x${rng.id()}`)]),
  };
}

const keyOf = (name: string) => Buffer.from(PREFIX + name, "latin1");

async function changesOf(client: Redis): Promise<(Buffer | undefined)[]> {
  return (await client.xrangeBuffer(keyOf(SETS.changes), "-", "+")).map(([, fields]) => fields[1]);
}

/**
 * One process on a new Redis. `commit` sends a batch to both backends, and compares the outcomes.
 */
async function startBoth(t: TestContext, storage = createMemoryDisk()) {
  const redis = await startRedis();
  t.after(() => redis.stop());
  const process = await openProcess(redis.url, storage, "a");
  t.after(process.close);
  const client = new Redis(redis.url);
  t.after(() => client.disconnect());
  const commit = async (...parts: Partial<BatchTransaction>[]) => {
    const batch = {
      number: ++process.batches,
      transactions: parts.map((part) => ({ ...onlyDigest, ...part })),
    };
    const outcome = await process.sender.commit(batch);
    assert.deepEqual(outcome, await process.memory.commit(batch));
    return outcome;
  };
  return { client, commit, storage };
}

for (const format of [1, 4, 9])
  test(`the same batches end in the same way in Redis and in memory, format ${format}: SEED=${seed}`, async (t) => {
    const redis = await startRedis();
    t.after(() => redis.stop());
    const storage = createMemoryDisk();
    const processes = await Promise.all(
      ["a", "b", "c"].map((name) => openProcess(redis.url, storage, name)),
    );
    t.after(() => processes.forEach(({ close }) => void close()));
    const client = new Redis(redis.url);
    t.after(() => client.disconnect());
    const stored = (name: string) => client.getBuffer(Buffer.from(PREFIX + name, "latin1"));
    const { listNames, moveNames, indexTombstones } = scriptsFor({ prefix: PREFIX, processId: "" });
    const run = ({ source, keys }: Script, ...args: string[]) =>
      client.call("EVAL", source, keys.length, ...keys, ...args);
    if (format === 4) assert.equal(await run(moveNames, "0", "0", ""), "");
    if (format === 9) await run(indexTombstones);
    const claimKey = Buffer.from(
      PREFIX + { 1: SETS.earlyClaim, 4: SETS.claim, 9: SETS.lateClaim }[format],
      "latin1",
    );
    const rng = createRng(`${seed}`);
    for (let i = 0; i < BATCHES; i++) {
      const process = rng.pick(processes);
      // The first one changes the digest and nothing else.
      const transactions =
        i === 0
          ? [onlyDigest]
          : Array.from({ length: rng.between(1, 4) }, () =>
              randomTransaction(rng, storage, i % 3 === 0 ? 1 : 0.2),
            );
      const batch = { number: ++process.batches, transactions };
      const outcome = await process.sender.commit(batch);
      assert.deepEqual(outcome, await process.memory.commit(batch), `batch ${i}`);
      // A claim ends after a time in Redis and after some batches in memory: here after eight in
      // both, unless the time is over.
      if (i % 8 === 7) await client.del(claimKey);
      if (format >= 4 && rng.chance(0.5)) await run(moveNames, "1", "0", "");
      await client.persist(claimKey);
      const claim = (await client.getBuffer(claimKey))?.toString("latin1").split("\n")[1];
      if (claim === undefined) storage.claim = null;
      else assert.equal(claim, PREFIX + storage.claim?.name, `batch ${i}`);
    }
    for (const name of [...NAMES, ...INSTANCE_NAMES, ...INDEX_NAMES])
      assert.deepEqual(await stored(name), storage.records.get(name) ?? null);
    assert.equal(
      (await stored(SETS.digest))?.toString("hex"),
      storage.digest.toString(16).padStart(32, "0"),
    );
    assert.deepEqual(
      await client.zrange(Buffer.from(PREFIX + SETS.open, "latin1"), "0", "-1"),
      storage.open,
    );
    assert.deepEqual(
      JSON.parse(await run(listNames, "[", "+", "1000"))
        .flat()
        .sort(),
      storage.state,
    );
    assert.deepEqual(await changesOf(client), storage.changes);
    assert.equal(
      `${await stored(SETS.changesKept)}`,
      `${storage.changes.length} ${storage.changesBytes}`,
    );
  });

test("checking that a record is absent does not load its value", async (t) => {
  const redis = await startRedis();
  t.after(() => redis.stop());
  const { sender, close } = await openProcess(redis.url, createMemoryDisk(), "a");
  t.after(close);
  const client = new Redis(redis.url);
  t.after(() => client.disconnect());
  const bytes = Buffer.alloc(2 ** 20, 65);
  for (const name of NAMES) await client.set(Buffer.from(PREFIX + name, "latin1"), bytes);
  const peak = async () => Number(/used_memory_peak:(\d+)/.exec(await client.info("memory"))?.[1]);
  const before = await peak();
  const outcome = await sender.commit({
    number: 1,
    transactions: [{ ...onlyDigest, checks: NAMES.map((name) => ({ name, tag: null })) }],
  });
  assert.deepEqual(outcome.failed, [NAMES.map((_, i) => i)]);
  assert.ok((await peak()) - before < bytes.length, "Redis held a copy of the arguments");
});

const OLD = "old tag.....";
const NEW = "new tag.....";

test("a check that repeats an earlier one of the batch shares its result, unless the record was written since", async (t) => {
  const { client, commit } = await startBoth(t);
  const name = "m:chain";
  const has = (tag: string) => ({ checks: [{ name, tag }] });
  const put = (tag: string) => ({ puts: [{ name, bytes: Buffer.from(tag) }] });
  await commit(put(OLD));
  await client.config("RESETSTAT");
  assert.deepEqual((await commit(has(OLD), has(OLD), has(OLD))).failed, [[], [], []]);
  assert.match(await client.info("commandstats"), /cmdstat_getrange:calls=1,/);
  assert.deepEqual((await commit(has(NEW), has(NEW), has(OLD))).failed, [[0], [0], []]);
  assert.deepEqual((await commit({ ...has(OLD), ...put(NEW) }, has(OLD), has(NEW))).failed, [
    [],
    [0],
    [],
  ]);
  assert.deepEqual((await commit(has(NEW), { drops: [name] }, has(NEW))).failed, [[], [], [0]]);
});

const putOf = (name: string, tag: string) => ({ name, bytes: Buffer.from(tag) });

test("a batch that executes one instance and votes on the next takes nine commands", async (t) => {
  const { client, commit } = await startBoth(t);
  const present = (...names: string[]) => names.map((name) => ({ name, tag: OLD, heldBytes: 500 }));
  const absent = (...names: string[]) => names.map((name) => ({ name, tag: null }));
  await commit({ puts: ["m:chain", "m:progress", "i:1"].map((name) => putOf(name, OLD)) });
  await client.config("RESETSTAT");
  await commit(
    {
      checks: [...present("m:chain", "m:progress", "i:1"), ...absent("v:a")],
      puts: [putOf("i:1", NEW), putOf("v:a", NEW)],
      state: { adds: ["ka"], drops: [] },
      appends: [Buffer.alloc(100)],
    },
    {
      checks: [...present("m:chain", "m:progress"), ...absent("i:2", "x:b")],
      puts: [putOf("i:2", NEW), putOf("x:b", NEW)],
      open: { adds: ["2"], drops: [], upTo: [] },
    },
  );
  // Few batches renew the expiry of the outcomes.
  const stats = (await client.info("commandstats")).matchAll(
    /cmdstat_(?!evalsha|expire)(\w+):calls=(\d+)/g,
  );
  const calls = Object.fromEntries([...stats].map(([, name, count]) => [name, Number(count)]));
  assert.deepEqual(calls, {
    hget: 1,
    mget: 1,
    exists: 1,
    mset: 1,
    zadd: 2,
    xadd: 1,
    incr: 1,
    hset: 1,
  });
});

test("of many independent transactions, exactly those with a stale check write nothing", async (t) => {
  const { client, commit, storage } = await startBoth(t);
  const names = Array.from({ length: 600 }, (_, i) => `${"xiv"[i % 3]}:${i}`);
  await commit({ puts: names.map((name) => putOf(name, OLD)) });
  const isStale = (i: number) => i % 7 === 0;
  const { failed } = await commit(
    ...names.map((name, i) => ({
      checks: [{ name, tag: isStale(i) ? NEW : OLD, heldBytes: 300 }],
      puts: [putOf(name, NEW + i)],
      appends: [Buffer.from(name)],
    })),
  );
  assert.deepEqual(
    failed,
    names.map((_, i) => (isStale(i) ? [0] : [])),
  );
  assert.deepEqual(
    await client.mget(names.map(keyOf)),
    names.map((_, i) => (isStale(i) ? OLD : NEW + i)),
  );
  assert.deepEqual(await changesOf(client), storage.changes);
});

test("writes of one record without checks take effect in the order of their transactions", async (t) => {
  const { client, commit } = await startBoth(t);
  await commit(
    { drops: ["i:1"] },
    { puts: ["i:1", "i:2", "i:3"].map((name) => putOf(name, OLD)) },
    { puts: [putOf("i:2", NEW)], drops: ["i:3"] },
  );
  assert.deepEqual(await client.mget(["i:1", "i:2", "i:3"].map(keyOf)), [OLD, NEW, null]);
});

test("a full Redis refuses a batch with puts whole, and applies one that only deletes, with its digest", async (t) => {
  const { client, commit } = await startBoth(t);
  await commit({ puts: [putOf("v:a", OLD)] });
  const stored = async () => [
    await client.mget(["v:a", "v:b"].map(keyOf)),
    (await client.getBuffer(keyOf(SETS.digest)))?.at(-1),
  ];
  await client.config("SET", "maxmemory", "1");
  await assert.rejects(
    commit({ puts: [putOf("v:b", NEW)], appends: [Buffer.alloc(1)] }, { drops: ["v:a"] }),
    { code: "storageFull" },
  );
  assert.deepEqual([await stored(), await changesOf(client)], [[[OLD, null], 1], []]);
  await commit({ drops: ["v:a"] });
  assert.deepEqual(await stored(), [[null, null], 2]);
});

// The script passes 4,000 arguments to one command, and decodes 7,000 values or 256 KiB at once.
// Lua's stack has 8,000 slots.
for (const count of [2_000, 3_999, 4_000, 4_001, 8_001])
  test(`every list of a transaction may have ${count} elements`, async (t) => {
    const { client, commit, storage } = await startBoth(t);
    const ids = Array.from({ length: count }, (_, i) => `${i}`.padStart(5, "0"));
    const names = ["v:", "x:"].flatMap((kind) => ids.map((id) => kind + id));
    const checksOf = (tag: string | null) => names.map((name) => ({ name, tag }));
    const puts = names.map((name, i) => ({
      name,
      bytes: Buffer.from(OLD + name.padEnd(i % 100 === 0 ? 500 : i % 200)),
    }));
    const sets = () =>
      Promise.all([SETS.open, SETS.state].map((set) => client.zrange(keyOf(set), "0", "-1")));
    const adds = { adds: ids, drops: [] };
    const drops = { adds: [], drops: ids };
    await commit({ checks: checksOf(null), puts, open: { ...adds, upTo: [] }, state: adds });
    assert.deepEqual(
      await client.mgetBuffer(names.map(keyOf)),
      puts.map(({ bytes }) => bytes),
    );
    assert.deepEqual(await sets(), [ids, ids]);
    const { failed } = await commit({ checks: checksOf(null) }, { checks: checksOf(NEW) });
    assert.deepEqual(
      failed.map(({ length }) => length),
      [names.length, names.length],
    );
    await commit({
      checks: checksOf(OLD),
      drops: names,
      open: { ...drops, upTo: [] },
      state: drops,
    });
    assert.deepEqual(
      [storage.records.size, await client.exists(names.map(keyOf)), await sets()],
      [0, 0, [[], []]],
    );
  });

test(`the kept changes are the newest ones, and their count and bytes are exact: SEED=${seed}`, async (t) => {
  const { client, commit } = await startBoth(
    t,
    createMemoryDisk({ changesMax: 30, changesBytesMax: 10_000 }),
  );
  const rng = createRng(`${seed}`);
  const all: Buffer[] = [];
  for (let i = 0; i < 150; i++) {
    const appends = Array.from({ length: rng.between(1, 3) }, () =>
      Buffer.alloc(rng.chance(0.05) ? rng.pick([4_000, 9_000]) : rng.between(0, 99), i),
    );
    all.push(...appends);
    await commit(
      ...appends.map((bytes) => ({
        appends: [bytes],
        puts: rng.chance(0.5) ? [putOf("v:a", NEW)] : [],
      })),
    );
    const kept = await changesOf(client);
    const bytes = kept.reduce((sum, entry) => sum + (entry?.length ?? 0), 0);
    assert.deepEqual(kept, all.slice(-kept.length));
    assert.ok(kept.length <= 30 && bytes <= 10_000, `${kept.length} changes with ${bytes} bytes`);
    assert.equal(await client.get(keyOf(SETS.changesKept)), `${kept.length} ${bytes}`);
  }
});

test("writes go on after the count of the kept changes was deleted, although it then falls below zero", async (t) => {
  const { client, commit } = await startBoth(
    t,
    createMemoryDisk({ changesMax: 10, changesBytesMax: 10_000 }),
  );
  await commit({ appends: Array.from({ length: 8 }, () => Buffer.alloc(1_000)) });
  await client.del(keyOf(SETS.changesKept));
  // The eleventh deletes the eight large ones, which are no longer counted.
  for (let i = 0; i < 12; i++) await commit({ appends: [Buffer.alloc(1)] });
  assert.equal(await client.get(keyOf(SETS.changesKept)), "4 -7988");
});

test("the counter stays exact beyond 32 bits", async (t) => {
  const { client, commit, storage } = await startBoth(t);
  for (const counter of [2 ** 31 - 2, 2 ** 31 - 1, 2 ** 53 - 2]) {
    storage.counter = counter;
    await client.set(keyOf(SETS.counter), counter);
    assert.equal((await commit({})).counter, counter + 1);
  }
});

test("the positions in the script's reply are mapped back to those of the transaction", () => {
  const checks = ["a", "b", "c"].map((name) => ({ name, tag: null }));
  const batch = { number: 1, transactions: [0, 1, 2].map(() => ({ ...onlyDigest, checks })) };
  const order = batch.transactions.map(() => checks.toReversed());
  assert.deepEqual(parseOutcome("7|;0,1;3", batch, order), {
    counter: 7,
    failed: [[], [1, 2], [3]],
  });
  assert.deepEqual(parseOutcome("7|;;", batch, order), { counter: 7, failed: [[], [], []] });
  assert.throws(() => parseOutcome("7|;", batch, order), /not the reply to 3 transactions/);
});
