/**
 * The estimates of what fills a store, compared with the growth of a real one, with only the
 * permissions of Epoxy's user.
 */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { type TestContext, test } from "node:test";
import { asEpoxyUser } from "../../cli/dev/redis-files.ts";
import { FIRST_FORMAT } from "../../protocol/format.ts";
import { systemClock } from "../../server/clock.ts";
import { createContentsEstimator } from "../../server/store/contents.ts";
import { openStore } from "../../server/store/open.ts";
import type { DatabaseStore } from "../../store/database.ts";
import { refOfName } from "../../store/keys.ts";
import { inspectRedis } from "../../store/redis/inspect.ts";
import { put, putAll } from "../proposals/store-harness.ts";
import { noCitus, startCitus } from "../support/citus.ts";
import { noLog } from "../support/log.ts";
import { startPostgres } from "../support/postgres.ts";
import { startShippedRedis } from "../support/redis.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed, set } from "../support/virtual-cluster.ts";
import { hangTimeoutMs } from "../support/wait.ts";
import { changeExample } from "../support/wire-examples.ts";

const { instance } = changeExample;
const value = "v".repeat(200);
const nameOf = (i: number) => createHash("md5").update(`${i}`).digest("hex").slice(0, 20);
const outcome = { kind: "results", results: [{ kind: "written", version: 1 }] };
const idempotencyWrite = (i: number) => ({
  kind: "idempotency",
  id: nameOf(i),
  record: { fingerprint: "f".repeat(64), stampMs: 1e12, instance, outcome },
});

async function open(
  t: TestContext,
  database: { stop(): Promise<unknown> },
  url: string,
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
  store = await openStore({ url, processId: "p", log: noLog, ...timeouts });
  return store;
}

async function write(
  store: DatabaseStore,
  count: number,
  writeOf: (i: number) => object,
): Promise<void> {
  for (let at = 0; at < count; at += 250) {
    const writes = Array.from({ length: Math.min(250, count - at) }, (_, i) => writeOf(at + i));
    await store.transact((tx) => {
      tx.need(() => writes);
      putAll(...writes)(tx);
    });
  }
}

/** The log that a real replica keeps for an absent member. */
async function recordLog(): Promise<object[]> {
  const cluster = await formed({ after() {} });
  await cluster.process(3).stop();
  for (let i = 0; i < 200; i++) {
    const commands = Array.from({ length: 25 }, (_, j) => set(nameOf(25 * i + j), value));
    await cluster
      .replica(1 + (i % 2))
      .propose({ commands, idempotencyKey: null, timeoutMs: 30_000 });
  }
  await virtualClock.sleep(2_000);
  const refs = [...cluster.datacenter(1).disk.records.keys()].map(refOfName);
  const writes = [];
  for (const kind of ["instance", "index", "progress"]) {
    const ids = refs.filter((ref) => ref.kind === kind).map(({ id }) => id);
    writes.push(
      ...(await cluster.process(1).store.read(kind, ids)).map((record, i) => ({
        kind,
        id: ids[i],
        record,
      })),
    );
  }
  await cluster.stop();
  return writes;
}
const log = await recordLog();

async function estimate(store: DatabaseStore) {
  const tombstones = await store.tombstones.count();
  const log = { debug: ({ error }) => assert.fail(error) };
  const estimator = createContentsEstimator({
    clock: systemClock,
    log,
    store,
    tombstoneBytes: () => tombstones?.bytes ?? null,
  });
  await estimator.update((await store.usage()).usedBytes);
  return estimator.latest();
}

/**
 * Adds one kind of content after the other. In the end, each estimate must be within a third of
 * what its kind made the store grow.
 */
async function assertEstimates(
  t: TestContext,
  store: DatabaseStore,
  usedBytes: () => Promise<number>,
): Promise<void> {
  const compact = async (waitingShare = 0) => {
    while (await store.moveNames(50, waitingShare));
  };
  const steps = {
    // One key in a thousand has most of the bytes.
    values: () =>
      write(store, 4_000, (i) => put(nameOf(i), i % 1_000 === 7 ? "v".repeat(1e6) : value, 1)).then(
        compact,
      ),
    tombstones: () => write(store, 4_000, (i) => put(nameOf(-1 - i), null, 2)).then(compact),
    idempotency: () => write(store, 12_000, idempotencyWrite).then(() => compact(1 / 8)),
    log: () => write(store, log.length, (i) => log[i]),
    async changeStream() {
      for (let batch = 0; batch < 24; batch++)
        await store.transact((tx) => {
          for (let i = 0; i < 250; i++) tx.append({ instance, writes: [put(nameOf(i), value, 2)] });
        });
    },
  };
  assert.equal((await estimate(store)).idempotency, 0);
  while (await store.buildLiveIndex(FIRST_FORMAT.tombstoneIndex, 250));
  const grown = {};
  for (const [content, step] of Object.entries(steps)) {
    const before = await usedBytes();
    await step();
    grown[content] = (await usedBytes()) - before;
  }
  const estimated = await estimate(store);
  const ratios = Object.keys(steps).map((content) => [
    content,
    (estimated[content] / grown[content]).toFixed(2),
  ]);
  t.diagnostic(ratios.join(" "));
  assert.deepEqual(
    ratios.filter(([, ratio]) => !(Math.abs(ratio - 1) < 1 / 3)),
    [],
  );
}

test("Redis's contents are estimated under the shipped ACL, from a small sample, also when it is full", async (t) => {
  const redis = await startShippedRedis();
  const store = await open(t, redis, asEpoxyUser(redis.url));
  const { call } = inspectRedis(redis.url, hangTimeoutMs);
  // Unlike INFO, this leaves out the buffers, which shrink with time. MEMORY USAGE omits a key's
  // share of the hash table.
  const sum =
    "local n = 0 for _, key in ipairs(redis.call('KEYS', '*')) do n = n + 20 + redis.call('MEMORY', 'USAGE', key, 'SAMPLES', 0) end return n";
  await assertEstimates(t, store, async () => Number(await call("EVAL", sum, "0")));

  await call("CONFIG", "SET", "maxmemory", "1mb");
  await call("CONFIG", "RESETSTAT");
  assert.ok((await store.sampleContents()).idempotency > 0);
  const commands = Number(
    /total_commands_processed:(\d+)/.exec(`${await call("INFO", "stats")}`)[1],
  );
  t.diagnostic(`${commands} commands`);
  assert.ok(commands < 2_000, `${commands} commands`);
  assert.deepEqual(await call("ACL", "LOG"), []);
});

for (const [name, start, skip] of [
  ["PostgreSQL", startPostgres, false],
  // Each shard's heap and indexes take whole pages. With 32 shards, that rivals this little data.
  ["Citus", () => startCitus({ settings: { "citus.shard_count": "4" } }), noCitus],
] as const) {
  test(`${name}'s contents are estimated by an ordinary role`, { skip }, async (t) => {
    const database = await start();
    const store = await open(t, database, database.url);
    await assertEstimates(t, store, async () => (await store.usage()).usedBytes);
  });
}
