/** SECURITY.md, "Deleted data", on real stores with the permissions of Epoxy's user. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Redis } from "ioredis";
import { asEpoxyUser } from "../../cli/dev/redis-files.ts";
import { openStore } from "../../server/store/open.ts";
import { startPostgres } from "../support/postgres.ts";
import { sql } from "../support/postgres-admin.ts";
import { startShippedRedis } from "../support/redis.ts";
import { steadyClock } from "../support/steady-clock.ts";
import { createMemoryCluster, until } from "../support/steady-cluster.ts";
import { hangTimeoutMs } from "../support/wait.ts";
import { fakeApp, silentLog } from "./fake-replica.ts";

const HOUR_MS = 3_600_000;
/** A maximum age of a day, and the four hours that the page adds. */
const DOCUMENTED_HOURS = 28;
const SECRET = "Zq7xKp2w";
const limits = { bucketsEveryMs: 5, pruneEveryMs: 20, keepDecidedMs: 100 };

/** The response of a watch, up to its gap or the delete. */
async function watched(url: string): Promise<string> {
  let text = "";
  for await (const chunk of (await fetch(url)).body) {
    text += Buffer.from(chunk);
    if (/event: (gap|delete)/.test(text)) break;
  }
  return text;
}

/**
 * Writes and deletes the secret in an idle cluster, and lets the documented time pass.
 * @returns the routes that still return the secret
 */
async function deleteAndWait(t, url: string, changesAgeMaxMs: number | null, clock) {
  const cluster = await createMemoryCluster({
    datacenters: 1,
    limits,
    changesAgeMaxMs,
    wallMs: () => steadyClock.wallMs() + clock.passedMs,
  });
  await cluster.process(1).stop();
  const timeouts = { commandTimeoutMs: hangTimeoutMs, connectMs: hangTimeoutMs };
  const store = await openStore({ url, processId: "p", log: silentLog, ...timeouts });
  let steps = 0;
  const read = (kind, ids) => {
    if (kind === "bucket") steps++;
    return store.read(kind, ids);
  };
  const { replica } = await cluster.start(1, { store: () => ({ ...store, read }) });
  const { app } = fakeApp({ replica, store, limits: cluster.limits, formats: cluster.formats });
  const stop = async () => {
    await app.close();
    await cluster.stop();
    await store.close();
  };
  t.after(stop);
  if (clock.passedMs === 0) await cluster.begin();
  await until("it serves", () => replica.report().problems.length === 0);
  const api = await app.listen({ host: "127.0.0.1", port: 0 });
  const start = `${replica.report().incarnation.slice(0, 12)}:${await store.lastChange()}`;
  const path = "/v1/kv/password";
  const put = (body: string, headers = {}) =>
    app.inject({ method: "PUT", url: path, headers, body });
  const { instance } = (await put(SECRET)).json();
  // The idempotency record of a failed condition has the value too.
  const failed = await put("other", {
    "if-none-match": "*",
    "idempotency-key": `at-${clock.passedMs}`,
  });
  assert.ok(failed.body.includes(SECRET), failed.body);
  await app.inject({ method: "DELETE", url: path });

  const instancePath = `/v1/instances/${instance}`;
  assert.match(instance, /^\d+\.\d+$/);
  for (let hour = 0; hour < DOCUMENTED_HOURS; hour++) {
    const last = await store.lastChange();
    clock.passedMs += HOUR_MS;
    await until("an hour is closed", async () => (await store.lastChange()) !== last);
    const before = steps;
    await until("the loop has run", () => steps > before + 3);
  }
  await until("the log is pruned", async () => (await app.inject(instancePath)).statusCode === 404);
  await until(
    "the idempotency record is pruned",
    async () => (await store.recordIds("idempotency", { after: null, limit: 1 })).length === 0,
  );
  const routes = [];
  for (const route of ["history?key=password", "deletions?key=password", "backup"]) {
    const { statusCode, body } = await app.inject(`/v1/${route}`);
    assert.equal(statusCode, 200, body);
    if (body.includes(SECRET)) routes.push(route.split("?")[0]);
  }
  if ((await watched(`${api}/v1/watch?key=password&previous=true&after=${start}`)).includes(SECRET))
    routes.push("watch");
  await stop();
  return routes;
}

/** @param isStored whether any record of the store has the secret */
async function assertErased(t, url: string, isStored: () => Promise<boolean>) {
  const clock = { passedMs: 0 };
  assert.deepEqual(await deleteAndWait(t, url, null, clock), ["history", "deletions", "watch"]);
  assert.ok(await isStored(), "without the setting it stays");
  assert.deepEqual(await deleteAndWait(t, url, 24 * HOUR_MS, clock), []);
  await until("no record has the value", async () => !(await isStored()));
}

const inFiles = (paths: string[]) => paths.some((path) => readFileSync(path).includes(SECRET));

test("Redis keeps no deleted value after the documented time", async (t) => {
  // Compression could hide the value in the append-only file from this test, and a node of the
  // stream keeps its trimmed entries until all of them are trimmed.
  const redis = await startShippedRedis([
    "--rdbcompression",
    "no",
    "--stream-node-max-entries",
    "1",
  ]);
  const admin = new Redis(redis.url);
  t.after(() => {
    admin.disconnect();
    return redis.stop();
  });
  const readers = {
    string: ["GET"],
    hash: ["HGETALL"],
    zset: ["ZRANGE", 0, -1],
    set: ["SMEMBERS"],
    stream: ["XRANGE", "-", "+"],
    none: ["GET"],
  };
  await assertErased(t, asEpoxyUser(redis.url), async () => {
    for (const key of await admin.keysBuffer("*")) {
      const [command, ...args] = readers[await admin.type(key)];
      if (`${key}${await admin.call(command, key, ...args)}`.includes(SECRET)) return true;
    }
    return false;
  });
  const folder = join(redis.folder, "appendonlydir");
  const isInAof = () => inFiles(readdirSync(folder).map((name) => join(folder, name)));
  assert.ok(isInAof());
  await admin.bgrewriteaof();
  await until("the file is rewritten", async () =>
    /aof_rewrite_in_progress:0\s+aof_rewrite_scheduled:0/.test(await admin.info("persistence")),
  );
  assert.ok(!isInAof());
});

test("PostgreSQL keeps no deleted value after the documented time", async (t) => {
  const postgres = await startPostgres();
  t.after(() => postgres.stop());
  const tables = () =>
    sql(
      postgres.url,
      "SELECT schemaname || '.' || tablename FROM pg_tables WHERE tableowner = 'epoxy'",
    );
  await assertErased(t, postgres.url, async () => {
    for (const [table] of await tables()) {
      const text = `${await sql(postgres.url, `SELECT t::text FROM ${table} t`)}`;
      if (text.includes(SECRET) || text.includes(Buffer.from(SECRET).toString("hex"))) return true;
    }
    return false;
  });
  const sampled = "SELECT tablename FROM pg_stats WHERE schemaname = 'epoxy' AND attname = 'body'";
  await sql(postgres.url, "ANALYZE epoxy.changes, epoxy.log, epoxy.data");
  assert.deepEqual(await sql(postgres.url, sampled), []);
  await sql(postgres.url, "VACUUM (FULL, ANALYZE) epoxy.changes, epoxy.log, epoxy.data");
  await sql(postgres.adminUrl, "CHECKPOINT");
  const files = readdirSync(join(postgres.data, "base"), { recursive: true, withFileTypes: true });
  assert.ok(!inFiles(files.flatMap((one) => (one.isFile() ? join(one.parentPath, one.name) : []))));
});
