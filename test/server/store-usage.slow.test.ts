/** Measuring each kind of store, with only the permissions that Epoxy's user has. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { type TestContext, test } from "node:test";
import { asEpoxyUser } from "../../cli/dev/redis-files.ts";
import { openStore } from "../../server/store/open.ts";
import type { DatabaseStore } from "../../store/database.ts";
import { instance, put, putAll } from "../proposals/store-harness.ts";
import { noCitus, startCitus } from "../support/citus.ts";
import { startPostgres } from "../support/postgres.ts";
import { startShippedRedis } from "../support/redis.ts";
import { hangTimeoutMs } from "../support/wait.ts";
import { changeExample } from "../support/wire-examples.ts";
import { silentLog } from "./fake-replica.ts";

const KEYS = 200;
const VALUE_BYTES = 10_000;

async function open(
  t: TestContext,
  database: { stop(): Promise<unknown> },
  url: string,
  options = {},
): Promise<DatabaseStore> {
  let store: DatabaseStore | undefined;
  t.after(async () => {
    await store?.close();
    await database.stop();
  });
  const timeouts = {
    commandTimeoutMs: hangTimeoutMs,
    resendMs: hangTimeoutMs,
    connectMs: hangTimeoutMs,
  };
  store = await openStore({ url, processId: "p", log: silentLog, ...timeouts, ...options });
  return store;
}

/**
 * Writes the keys, and checks that the usage grows by at least most of their size. Buffers of Redis
 * can shrink meanwhile.
 */
async function fill(store: DatabaseStore): Promise<void> {
  const before = await store.usage();
  const value = () => randomBytes(VALUE_BYTES / 2).toString("hex");
  await store.transact(
    putAll(...Array.from({ length: KEYS }, (_, i) => put(`key ${i}`, value(), 1))),
  );
  const grown = (await store.usage()).usedBytes - before.usedBytes;
  assert.ok(
    before.usedBytes > 0 && grown > (KEYS * VALUE_BYTES) / 2,
    `${before.usedBytes} bytes have grown by ${grown}`,
  );
}

/**
 * Appends a change for each key.
 * @returns by how much the change stream has grown, as a share of the size of their values
 */
async function appendChanges(store: DatabaseStore): Promise<number> {
  const before = await store.usage();
  await store.transact((tx) => {
    for (let i = 0; i < KEYS; i++)
      tx.append({
        instance: changeExample.instance,
        writes: [put(`key ${i}`, "v".repeat(VALUE_BYTES), 1)],
      });
  });
  return ((await store.usage()).changesBytes - before.changesBytes) / (KEYS * VALUE_BYTES);
}

test("Redis reports the size of the change stream, without keys and trimmed changes", async (t) => {
  const redis = await startShippedRedis();
  const store = await open(t, redis, asEpoxyUser(redis.url), { changesMax: KEYS });
  await fill(store);
  assert.equal((await store.usage()).changesBytes, 0);
  assert.equal((await appendChanges(store)).toFixed(1), "1.0");
  assert.equal(await appendChanges(store), 0);
});

for (const [maxmemory, capacityBytes] of [
  ["64mb", 64 * 2 ** 20],
  ["0", null],
] as const) {
  test(`Redis reports its memory and maxmemory ${maxmemory} under the shipped ACL`, async (t) => {
    const redis = await startShippedRedis(["--maxmemory", maxmemory]);
    const store = await open(t, redis, asEpoxyUser(redis.url));
    await fill(store);
    assert.equal((await store.usage()).capacityBytes, capacityBytes);
  });
}

for (const [name, start, skip] of [
  ["PostgreSQL", startPostgres, false],
  ["Citus", startCitus, noCitus],
] as const) {
  test(`${name} reports its size, its change stream and its keys to an ordinary role`, {
    skip,
  }, async (t) => {
    const database = await start();
    const store = await open(t, database, database.url);
    assert.equal(await store.countKeys?.(), 0);
    await fill(store);
    // Only the last of these is a key of a client.
    await store.transact(
      putAll(put("key 0", null, 2), put("", "members", 1), instance(1, 1), put("\xff", "v", 1)),
    );
    assert.equal(await store.countKeys?.(), KEYS);
    assert.equal((await store.usage()).capacityBytes, null);
    assert.ok((await store.usage()).changesBytes < (KEYS * VALUE_BYTES) / 10);
    assert.equal(Math.round(await appendChanges(store)), 1);
  });
}
