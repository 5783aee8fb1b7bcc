/**
 * Redis gets its index of live keys beside release 0.3.0, under the shipped ACL (decision 33).
 * redis-calls-74b961c.br has the arguments of four EVAL calls of that build. `fill` writes KEYS,
 * all but LIVE as tombstones, and `rewrite` gives the first one a value.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { type TestContext, test } from "node:test";
import { brotliDecompressSync } from "node:zlib";
import { Redis } from "ioredis";
import { asEpoxyUser } from "../../cli/dev/redis-files.ts";
import { createTombstoneCounter } from "../../proposals/tombstones/count.ts";
import { scanTombstones } from "../../proposals/tombstones/scan.ts";
import { systemClock } from "../../server/clock.ts";
import { createLimits } from "../../sim/limits.ts";
import type { DatabaseStore } from "../../store/database.ts";
import { openRedisStore } from "../../store/redis/store.ts";
import { completeLiveIndex, put, putAll } from "../proposals/store-harness.ts";
import { noLog as log } from "../support/log.ts";
import { startShippedRedis } from "../support/redis.ts";
import { standaloneContext } from "../support/standalone-context.ts";
import { recordExamples } from "../support/wire-examples.ts";

const calls: Record<string, string[]> = JSON.parse(
  `${brotliDecompressSync(readFileSync(new URL("redis-calls-74b961c.br", import.meta.url)))}`,
);
const KEYS = Array.from({ length: 600 }, (_, i) => `jobs/${1_000 + i}`);
const LIVE = KEYS.filter((key) => key.endsWith("99"));
const keysOf = (store: DatabaseStore, live: boolean) =>
  store.recordIds("value", { after: null, limit: 1_000, live });

async function start(t: TestContext) {
  const redis = await startShippedRedis();
  t.after(() => redis.stop());
  const admin = new Redis(redis.url);
  t.after(() => admin.disconnect());
  const old = (name: string) =>
    admin.call("EVAL", ...calls[name].map((text) => Buffer.from(text, "latin1")));
  for (const name of ["fill", "move", "move"]) await old(name);
  const store = await openRedisStore({ url: asEpoxyUser(redis.url), processId: "new", log });
  t.after(() => store.close());
  return { store, old, admin };
}

test("below format 9, the older build shares the store and finds every tombstone", async (t) => {
  const { store, old } = await start(t);
  assert.equal(await store.buildLiveIndex(8, 100), false);
  await store.transact(putAll(put("jobs/1099", null, 3)));
  for (const name of ["rewrite", "move"]) await old(name);
  assert.deepEqual(
    (await old("list")).flat().sort(),
    KEYS.map((key) => `k${key}`),
  );
  assert.deepEqual(await keysOf(store, true), KEYS);
});

test("from the first step on, the older build can neither write nor scan, and then its tombstones leave the live keys", async (t) => {
  const { store, old, admin } = await start(t);
  await store.buildLiveIndex(9, 100);
  await assert.rejects(old("rewrite"), /arithmetic/);
  for (const name of ["list", "move"]) await assert.rejects(old(name), /WRONGTYPE/);
  await completeLiveIndex(store);
  assert.deepEqual([await keysOf(store, true), await keysOf(store, false)], [LIVE, KEYS]);
  assert.deepEqual(await admin.call("ACL", "LOG"), []);
});

test("a key that is written between the scan and the move of a step ends in the right range", async (t) => {
  const { store, admin } = await start(t);
  await store.buildLiveIndex(9, 100);
  const { callBuffer } = Redis.prototype;
  let races = 0;
  t.mock.method(Redis.prototype, "callBuffer", async function (this: Redis, ...command: unknown[]) {
    if (`${command[1]}`.includes("cursorKey") && races++ === 0)
      await store.transact(
        putAll(put("jobs/1000", "1", 3), put("jobs/1001", null, 3), put("jobs/1099", null, 3)),
      );
    return callBuffer.apply(this, command);
  });
  await admin.append("v:jobs/1002", "corrupt");
  await completeLiveIndex(store);
  assert.deepEqual(
    await keysOf(store, true),
    ["jobs/1000", "jobs/1002", ...LIVE.slice(1)],
    "a corrupt record is not hidden",
  );
});

test("a step changes nothing while Redis is full, and the migration resumes afterwards", async (t) => {
  const { store, admin } = await start(t);
  for (const step of ["the fence", "a move"]) {
    await admin.config("SET", "maxmemory", "1");
    await assert.rejects(store.buildLiveIndex(9, 100), /OOM/, step);
    assert.deepEqual(await keysOf(store, true), KEYS);
    await admin.config("SET", "maxmemory", "0");
    await store.buildLiveIndex(9, 100);
  }
  await completeLiveIndex(store);
  assert.deepEqual(await keysOf(store, true), LIVE);
});

test("the counts and a purge find the same tombstones before, during and after the migration", async (t) => {
  const { store } = await start(t);
  const { ctx } = standaloneContext({
    store,
    clock: systemClock,
    limits: createLimits({ countSleepFactor: 0, pageEntriesMax: 250 }),
  });
  ctx.identity.replica = { ...recordExamples.replica[0], epoch: 1 };
  for (let step = 0; step < 4; step++) {
    const counter = createTombstoneCounter(ctx);
    for (let round = 0; round < 2; round++) await counter.countIfDue();
    assert.deepEqual([counter.latest(), counter.keys()], [{ count: 594, bytes: 594 * 113 }, 6]);
    const found: string[] = [];
    for await (const page of scanTombstones(ctx, 0)) found.push(...page.map(({ key }) => key));
    assert.deepEqual(
      found,
      KEYS.filter((key) => !LIVE.includes(key)),
    );
    assert.equal(await store.buildLiveIndex(9, 400), step < 2);
  }
});

test("the index alone names the live keys only once the migration has ended", async (t) => {
  const { store } = await start(t);
  const liveKeys = () => store.liveKeys({ after: null, limit: 1_000 });
  do assert.equal(await liveKeys(), null);
  while (await store.buildLiveIndex(9, 400));
  assert.deepEqual(await liveKeys(), LIVE);
});
