/**
 * Every public operation at the limits of docs/limits.md, with real sizes, through the client
 * against real processes. Every datacenter keeps previous values, and a watcher checks them. The
 * tests build on each other.
 */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { promisify } from "node:util";
import { launcher } from "../../cli/package-root.ts";
import { type Client, createClient } from "../../epoxy-client/src/client.ts";
import { toBytes } from "../../epoxy-client/src/core/bytes.ts";
import type { CommandJson, KeyResponse } from "../../epoxy-client/src/core/types.ts";
import { defaultLimits, fixedLimits } from "../../protocol/limits.ts";
import { openRedisStore } from "../../store/redis/store.ts";
import { startCluster, type TestCluster } from "../support/cluster.ts";
import { startRedis } from "../support/redis.ts";
import { eventually } from "../support/wait.ts";

const timeoutMs = fixedLimits.timeoutMaxMs;
const LARGEST = "v".repeat(fixedLimits.valueBytesMax);
/** JSON needs six characters for each of these bytes. */
const MOST_ESCAPED = "\x01".repeat(fixedLimits.valueBytesMax);
/** So many of the largest values do not fit into one change. */
const TOO_MANY = defaultLimits.encodedBytesMax / fixedLimits.valueBytesMax + 1;
const tooLarge = { name: "NothingHappened", code: "tooLarge" };

const keyOf = (prefix: string, i = 0): string =>
  `${prefix}/${String(i).padStart(5, "0")}`.padEnd(fixedLimits.keyBytesMax, "k");
const keysOf = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, i) => keyOf(prefix, i));
const isSame = (
  a: KeyResponse["value"] | null | undefined,
  b: KeyResponse["value"] | Uint8Array | null,
): boolean =>
  a == null || b === null
    ? a === b
    : Buffer.compare(toBytes(a, "a value"), toBytes(b, "a value")) === 0;

let cluster: TestCluster;
let client: Client;
let watching: Promise<void>;
/**
 * The watcher's view: the present keys, the keys whose last event had no previous value, and its
 * complaints.
 */
const watched = {
  values: new Map<string, KeyResponse["value"]>(),
  omitted: new Set<string>(),
  problems: [] as string[],
};

before(async () => {
  cluster = await startCluster();
  const endpoints = cluster.view.datacenters.map(({ api }) => api);
  for (const url of endpoints)
    await (await fetch(`${url}/v1/watch?key=any&previous=true`)).body?.cancel();
  client = createClient({ endpoints: endpoints.slice(0, 1), timeoutMs });
  const events = client.watch({ previous: true, gapFirst: true });
  await events.next();
  watching = (async () => {
    for await (const { data } of events) {
      if (data === null) throw new Error("the watch has a gap");
      const key = data.key as string;
      if (data.previous === undefined) watched.omitted.add(key);
      else if (isSame(data.previous.value, watched.values.get(key) ?? null))
        watched.omitted.delete(key);
      else watched.problems.push(`a wrong previous value of ${key.slice(0, 20)}`);
      if (data.value === null) watched.values.delete(key);
      else watched.values.set(key, data.value);
    }
  })().catch((error: unknown) => void watched.problems.push(String(error)));
});

after(async () => {
  await client?.close();
  await watching;
  await cluster?.end();
});

let marks = 0;
/**
 * Waits until every datacenter and the watcher have caught up, and checks that no process has
 * crashed.
 */
async function settle(): Promise<void> {
  const mark = `${++marks}`;
  await client.put("mark", mark);
  for (const { api } of cluster.view.datacenters)
    await eventually(`${api} catches up`, 2 * timeoutMs, async () =>
      (await (await fetch(`${api}/v1/kv/mark?read=local`)).text()).includes(mark),
    );
  await eventually(
    "the watcher catches up",
    2 * timeoutMs,
    () => watched.values.get("mark") === mark || watched.problems.length > 0,
  );
  assert.deepEqual([watched.problems, cluster.restarted], [[], []]);
}

/** Writes the keys in as few proposals as the limits allow. */
async function fill(
  keys: readonly string[],
  value: string,
  lease: { readonly lease?: string } = {},
): Promise<void> {
  const count = Math.min(
    fixedLimits.commandsMax,
    Math.floor(defaultLimits.requestBytesMax / (fixedLimits.keyBytesMax + value.length + 100)),
  );
  for (let at = 0; at < keys.length; at += count)
    await client.propose(
      keys.slice(at, at + count).map((key) => ({ kind: "set", key, value, ...lease })),
    );
}

async function epoxy(...args: string[]): Promise<string> {
  const env = { ...process.env, EPOXY_API: cluster.api(1).url };
  return (
    await promisify(execFile)(process.execPath, [launcher, ...args], { env, maxBuffer: 2 ** 28 })
  ).stdout;
}

test("put, get, checkAndSet and delete of the largest key and value", async () => {
  const key = keyOf("single");
  const idempotencyKey = "i".repeat(fixedLimits.idempotencyKeyBytesMax);
  for (const value of [new Uint8Array(randomBytes(fixedLimits.valueBytesMax)), MOST_ESCAPED]) {
    await client.put(key, value);
    for (const read of ["linearizable", "local", "optimistic"] as const)
      assert.ok(isSame((await client.get(key, { read }))?.value, value));
  }
  await client.put(key, MOST_ESCAPED);
  const [failed] = (await client.checkAndSet(key, { expectOneOf: [LARGEST] }, LARGEST)).results;
  assert.ok(failed?.ok === false && "current" in failed && isSame(failed.current, MOST_ESCAPED));
  const written = await client.put(key, LARGEST, { idempotencyKey });
  assert.equal((await client.put(key, LARGEST, { idempotencyKey })).version, written.version);
  await assert.rejects(client.put(key, `${LARGEST}v`), tooLarge);
  await assert.rejects(client.put(`${key}k`, "v"), { name: "NothingHappened" });
  await assert.rejects(client.add(key, 1), { code: "notACounter" });
  await client.delete(key);
  await settle();
  assert.equal(watched.omitted.size, 0);
});

test("the largest body with the largest results, and multi-key reads", async () => {
  const keys = keysOf("wide", fixedLimits.commandsMax);
  const value = "w".repeat(defaultLimits.resultsBytesMax / fixedLimits.commandsMax - 16);
  await fill(keys, value);
  const gets = keys.map((key): CommandJson => ({ kind: "get", key }));
  const { results } = await client.propose(gets, {
    idempotencyKey: "the largest idempotency record",
  });
  assert.equal(results.filter((result) => result.ok && result.value === value).length, keys.length);
  const read = (names: readonly string[]) =>
    fetch(`${cluster.api(2).url}/v1/reads`, {
      method: "POST",
      headers: { "content-type": "application/json", "epoxy-timeout-ms": `${timeoutMs}` },
      body: JSON.stringify({ keys: names }),
    });
  // The limit of a multi-key read also counts the keys.
  const present = Math.floor(
    (defaultLimits.resultsBytesMax - keys.length * fixedLimits.keyBytesMax) / value.length,
  );
  const { entries } = (await (
    await read([...keys.slice(0, present), ...keysOf("absent", keys.length - present)])
  ).json()) as {
    entries: KeyResponse[];
  };
  assert.deepEqual(
    [entries.length, entries.filter((entry) => entry.value === value).length],
    [keys.length, present],
  );

  const large = keysOf("large", 4);
  const sets = (last: string) =>
    large.map((key, i): CommandJson => ({ kind: "set", key, value: i < 3 ? LARGEST : last }));
  const withGets = (last: string): CommandJson[] => [
    ...sets(last),
    ...large.slice(0, 3).map((key) => ({ kind: "get" as const, key })),
  ];
  const rest = "r".repeat(
    defaultLimits.requestBytesMax - JSON.stringify({ commands: withGets("") }).length,
  );
  assert.equal((await client.propose(withGets(rest))).results.length, 7);
  await assert.rejects(client.propose(withGets(`${rest}r`)), tooLarge);
  await assert.rejects(
    client.propose(gets.map(() => ({ kind: "get", key: keyOf("large") }))),
    tooLarge,
  );
  const refused = await read(large);
  assert.equal(refused.status, 413, await refused.text());
  await settle();
});

test("a transaction with the most commands, checks and expected values, and adds at the ends of their range", async () => {
  const counters = keysOf("counter", fixedLimits.commandsMax);
  const expectOneOf = [
    ...Array.from(
      { length: fixedLimits.expectationsMax / fixedLimits.commandsMax - 2 },
      (_, i) => `${i}`,
    ),
    null,
  ];
  const checks = keysOf("absent", fixedLimits.keysMax - fixedLimits.commandsMax).map((key) => ({
    key,
    expectOneOf,
  }));
  const commands = counters.map((key) => ({
    kind: "add" as const,
    key,
    delta: `${2n ** 63n - 1n}`,
  }));
  await client.txn({ checks, commands }, { mustApply: true });
  const counter = keyOf("counter");
  await client.add(counter, -(2n ** 63n), { min: -(2n ** 63n), mustApply: true });
  const values = Array.from({ length: fixedLimits.expectValuesMax }, (_, i) => `${-i}`);
  await client.checkAndSet(counter, { expectOneOf: values }, "matched", { mustApply: true });
  await settle();
});

test("full pages of a list, and a prefix delete", async () => {
  await fill(keysOf("full", fixedLimits.listEntriesMax + 1), "f".repeat(3_000));
  assert.equal(
    (await client.list({ prefix: "full/", limit: fixedLimits.listEntriesMax })).entries.length,
    fixedLimits.listEntriesMax,
  );
  await settle();
  let count = 0;
  for await (const { key, value } of client.listAll({ read: "linearizable" })) {
    assert.ok(isSame(watched.values.get(key as string), value));
    count++;
  }
  assert.deepEqual([count, await client.count()], [watched.values.size, watched.values.size]);
  assert.equal(await client.deletePrefix("full/"), fixedLimits.listEntriesMax + 1);
  assert.equal(await client.deletePrefix("large/"), 4);
  await settle();
  assert.equal(watched.omitted.size, 0);
});

test("a lease with the most keys, whose values are more than a change can hold, is revoked", async () => {
  await (await client.lease({ ttlMs: defaultLimits.leaseTtlMsMin })).revoke();
  const lease = await client.lease({ ttlMs: fixedLimits.leaseTtlMsMax });
  const keys = keysOf("leased", defaultLimits.leaseKeysMax);
  await fill(keys.slice(TOO_MANY), "", { lease: lease.id });
  await settle();
  await fill(keys.slice(0, TOO_MANY), LARGEST, { lease: lease.id });
  await assert.rejects(client.put("one more", "", { lease }), tooLarge);
  await settle();
  await lease.revoke();
  assert.equal(await client.count({ prefix: "leased/", read: "linearizable" }), 0);
  await settle();
  assert.ok(watched.omitted.has(keyOf("leased")) && !watched.values.has(keyOf("leased")));
});

test("a full multiplexed request, some of whose calls return or replace the largest values", async () => {
  const keys = keysOf("joined", fixedLimits.multiplexedMax);
  await Promise.all(keys.map((key) => client.put(key, key)));
  await fill(keys.slice(0, 4), LARGEST);
  const found = await Promise.all(keys.map((key) => client.get(key)));
  for (const [i, entry] of found.entries())
    assert.ok(entry?.value === (i < 4 ? LARGEST : keys[i]), `key ${i}`);
  await Promise.all(keys.map((key) => client.delete(key)));
  assert.equal(await client.count({ prefix: "joined/", read: "linearizable" }), 0);
  await settle();
});

test("import, export, backup and restore of the largest keys and values", async (t) => {
  const entries = [
    MOST_ESCAPED,
    LARGEST,
    { base64: Buffer.alloc(fixedLimits.valueBytesMax, 255).toString("base64") },
  ].map((value, i) => ({
    key: keyOf("imported", i),
    value,
  }));
  const lines = join(cluster.folder, "keys.jsonl");
  const backup = join(cluster.folder, "keys.backup");
  await writeFile(lines, entries.map((entry) => `${JSON.stringify(entry)}\n`).join(""));
  await epoxy("import", lines);
  await settle();
  const exported = (await epoxy("export", "imported/")).trim().split("\n").slice(1);
  for (const [i, { value }] of entries.entries())
    assert.ok(isSame((JSON.parse(exported[i] ?? "{}") as KeyResponse).value, value));

  await epoxy("backup", backup);
  const redis = await startRedis();
  t.after(() => redis.stop());
  await epoxy("restore", backup, "--redis", redis.url);
  const log = { debug() {}, info() {}, warn() {}, error() {} };
  const store = await openRedisStore({
    url: redis.url,
    processId: "test",
    log,
    commandTimeoutMs: timeoutMs,
  });
  try {
    const restored = await store.read("value", [...watched.values.keys()]);
    for (const [i, value] of [...watched.values.values()].entries())
      assert.ok(isSame(value, restored[i]?.value ?? null), `key ${i}`);
  } finally {
    await store.close();
  }
  assert.equal(await client.count({ read: "linearizable" }), watched.values.size);
});
