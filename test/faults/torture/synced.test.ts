/**
 * An emulated power loss keeps what the settings of deploy/ have acknowledged, and loses what
 * weaker settings had not synced.
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import { startPostgres } from "../../support/postgres.ts";
import { alterSystem, sql, sqlValue } from "../../support/postgres-admin.ts";
import { startRedis } from "../../support/redis.ts";
import {
  compileSynced,
  lacksCompiler,
  slowSync,
  truncateToSynced,
  undoUnsyncedWal,
} from "./disk/synced.ts";

const lacking = lacksCompiler();

const skip = lacking === null ? false : `this machine lacks ${lacking}`;

function preload(t): void {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-synced-"));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  process.env["LD_PRELOAD"] = compileSynced(folder) ?? "";
  t.after(() => delete process.env["LD_PRELOAD"]);
}

test("a WAL without its unsynced writes keeps every commit, unless fsync is off", {
  skip,
}, async (t) => {
  preload(t);
  // With fsync off, no table page may reach its file before the kill.
  const server = await startPostgres({ settings: { autovacuum: "off", bgwriter_lru_maxpages: 0 } });
  t.after(() => server.stop());
  const insertAndCrash = async () => {
    for (let i = 0; i < 5; i++) await sql(server.url, "INSERT INTO numbers VALUES (1)");
    await server.kill();
    undoUnsyncedWal(server.data);
    await server.restart();
    return Number(await sqlValue(server.url, "SELECT count(*) FROM numbers"));
  };
  await sql(server.url, "CREATE TABLE numbers (n int)");
  assert.equal(await insertAndCrash(), 5);
  // Not from the start, since the checkpoint that ends the recovery must survive.
  await alterSystem(server, "fsync", "off");
  assert.equal(await insertAndCrash(), 5);
});

test("a log truncated to its last sync", { skip }, async (t) => {
  preload(t);
  const redis = await startRedis();
  t.after(() => redis.stop());
  const clients: Redis[] = [];
  const client = () => {
    const made = new Redis(redis.port, "127.0.0.1", { retryStrategy: null });
    made.on("error", () => undefined);
    clients.push(made);
    return made;
  };
  t.after(() => clients.map((each) => each.disconnect()));

  const first = client();
  for (let i = 0; i < 50; i++) await first.set(`always/${i}`, "x");
  await redis.kill();
  truncateToSynced(redis.folder);
  await redis.restart();
  const second = client();
  assert.equal((await second.keys("always/*")).length, 50);

  await second.config("SET", "appendfsync", "everysec");
  // The sync that is due waits until the kill has come, so that what follows it is written and not
  // synced.
  slowSync(redis.folder, 60_000);
  await second.set("everysec/1", "x");
  await sleep(1_500);
  await second.set("everysec/2", "x");
  await redis.kill();
  assert.ok(truncateToSynced(redis.folder) > 0);
  slowSync(redis.folder, 0);
  await redis.restart();
  assert.deepEqual(await client().keys("everysec/*"), []);
});
