/**
 * The Redis of deploy/redis: it keeps what it acknowledges, and its user may do enough for a
 * replica, and nothing more.
 */

import assert from "node:assert/strict";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, type TestContext, test } from "node:test";
import { redisPasswords as secrets } from "../../cli/dev/redis-files.ts";
import type { InstanceId } from "../../protocol/types.ts";
import { LOGGED } from "../../store/redis/durability.ts";
import { queryRedis } from "../../store/redis/probe.ts";
import { openRedisStore } from "../../store/redis/store.ts";
import { spansOf } from "../support/doc-blocks.ts";
import { noLog as log } from "../support/log.ts";
import { deployed, startRedis } from "../support/redis.ts";
import { until } from "../support/wait.ts";
import { changeExample, recordExamples } from "../support/wire-examples.ts";
import { increment, instance } from "./store-harness.ts";

async function startDeployed(t: TestContext) {
  const redis = await startRedis({ configuration: deployed });
  t.after(() => redis.stop());
  const urlOf = (user: keyof typeof secrets) =>
    redis.url.replace("redis://", `redis://${user}:${secrets[user]}@`);
  // Redis demands a password, which the start waits for, before it has read its log.
  const operator = async (...command: string[]) => {
    let replies: unknown[] = [];
    await until("Redis has loaded its data", async () => {
      try {
        replies = await queryRedis(urlOf("operator"), [command]);
        return true;
      } catch (error) {
        if (!String(error).includes("LOADING")) throw error;
        return false;
      }
    });
    return replies;
  };
  return { redis, url: urlOf("epoxy"), operator };
}

test("a Redis with the files of deploy/ keeps all it has acknowledged when it is restarted, before and after its log is rewritten", async (t) => {
  const { redis, url, operator } = await startDeployed(t);
  const store = await openRedisStore({ url, processId: "test", log });
  t.after(() => store.close());
  assert.deepEqual(await store.checkDurability(), []);
  for (const round of [1, 2]) {
    for (let i = 0; i < 5; i++) await store.transact(increment("n"));
    await redis.kill();
    await redis.restart();
    await until("the store reconnects", () => store.reachable());
    assert.equal((await store.read("value", ["n"]))[0]?.version, 5 * round);
    await operator("BGREWRITEAOF");
  }
});

test("the Redis password is changed by the steps of the guide, while a store is open, and all data is there after a restart", async (t) => {
  const steps = spansOf("docs/operating/members.md").filter((code) => code.startsWith("ACL "));
  assert.deepEqual(steps, [
    "ACL SETUSER epoxy >NEW",
    "ACL SAVE",
    "ACL SETUSER epoxy <OLD",
    "ACL SAVE",
  ]);
  const { redis, url, operator } = await startDeployed(t);
  const run = (step = "") =>
    operator(...step.replace("NEW", "another").replace("OLD", secrets.epoxy).split(" "));
  const former = await openRedisStore({ url, processId: "test", log });
  t.after(() => former.close());
  for (const step of steps.slice(0, 2)) await run(step);
  await former.transact(increment("n"));
  const store = await openRedisStore({
    url: url.replace(secrets.epoxy, "another"),
    processId: "test",
    log,
  });
  t.after(() => store.close());
  for (const step of steps.slice(2)) await run(step);
  await redis.kill();
  await redis.restart();
  await until("the store reconnects", () => store.reachable());
  assert.equal((await store.read("value", ["n"]))[0]?.version, 1);
  assert.deepEqual(await store.checkDurability(), []);
  await assert.rejects(queryRedis(url, [["PING"]]), /WRONGPASS/);
});

test("the check of the default user covers every command in the append-only file", async (t) => {
  const redis = await startRedis();
  t.after(() => redis.stop());
  const store = await openRedisStore({
    url: `${redis.url}/1`,
    processId: "test",
    log,
    changesMax: 2,
  });
  t.after(() => store.close());
  const value = recordExamples.value[0] ?? null;
  for (let i = 0; i < 4; i++)
    await store.transact((tx) => {
      tx.put(instance(1, 1));
      tx.put({ kind: "value", id: "key", record: i % 2 === 0 ? value : null });
      tx.append(changeExample);
    });
  const folder = join(redis.folder, "appendonlydir");
  const logs = readdirSync(folder).filter((name) => name.endsWith(".incr.aof"));
  const text = logs.map((name) => readFileSync(join(folder, name), "latin1")).join("");
  const found = new Set(
    [...text.matchAll(/^\*\d+\r\n\$\d+\r\n([A-Z]+)\r$/gm)].map(([, name]) => name as string),
  );
  for (const name of ["MULTI", "EXEC"]) assert.ok(found.delete(name), `${name} in the log`);
  assert.ok(found.size > 5, [...found].join());
  for (const name of found)
    assert.ok(
      LOGGED.some(([requested]) => requested === name),
      name,
    );
});

describe("a default user that could not replay the log", () => {
  test("is reported with its fix, and the fix works", async (t) => {
    const { url, operator } = await startDeployed(t);
    const store = await openRedisStore({ url, processId: "test", log });
    t.after(() => store.close());
    for (const permissions of [
      ["off", "-@all"],
      ["off", "+@all", "-hset"],
      ["off", "+@all", "resetkeys", "~v:*"],
    ]) {
      await operator("ACL", "SETUSER", "default", ...permissions);
      const [problem = "", ...more] = await store.checkDurability();
      assert.deepEqual(more, []);
      assert.match(
        problem,
        /^The default user may not run \w+ on every name, so the next restart of Redis would lose/,
      );
      const [, fix = ""] = /run '(ACL SETUSER [^']*)'/.exec(problem) ?? [];
      await operator(...fix.split(" "));
      assert.deepEqual(await store.checkDurability(), []);
    }
  });

  test("has the whole log again once its line is fixed, whatever a restart lost before", async (t) => {
    const { redis, url, operator } = await startDeployed(t);
    const users = join(redis.folder, "users.acl");
    const sound = readFileSync(users, "utf8");
    const restartWith = async (text: string) => {
      writeFileSync(users, text);
      await redis.kill();
      await redis.restart();
      return Number(await operator("DBSIZE"));
    };
    await restartWith(sound.replace("default off ~* &* +@all", "default off"));
    const store = await openRedisStore({ url, processId: "test", log });
    for (let i = 0; i < 5; i++) await store.transact(increment("n"));
    await store.close();
    const keys = Number(await operator("DBSIZE"));
    // The newest versions of Redis and Valkey lose nothing even so.
    t.diagnostic(`${await restartWith(readFileSync(users, "utf8"))} of ${keys} keys left`);
    assert.equal(await restartWith(sound), keys);
  });

  test("is reported even if the store's user may not run ACL DRYRUN", async (t) => {
    const { url, operator } = await startDeployed(t);
    await operator("ACL", "SETUSER", "epoxy", "-acl|dryrun");
    await operator("ACL", "SETUSER", "default", "reset");
    const store = await openRedisStore({ url, processId: "test", log });
    t.after(() => store.close());
    const [problem = "", ...more] = await store.checkDurability();
    assert.deepEqual(more, []);
    assert.match(
      problem,
      /does not say whether its default user may repeat its log.*\+acl\|dryrun.*'user default off ~\* &\* \+@all'/,
    );
    // A connection that is accepted as that user is reported separately.
    await operator("ACL", "SETUSER", "default", "on", "nopass", "~*", "&*", "+@all");
    const connections = async () =>
      Number(/total_connections_received:(\d+)/.exec(`${await operator("INFO", "stats")}`)?.[1]);
    const before = await connections();
    assert.deepEqual(await store.checkDurability(), []);
    // Each process checks every few seconds: one connection for that, and one for this query.
    assert.equal((await connections()) - before, 2);
  });

  test("is not reported if the store itself connects as the default user", async (t) => {
    const { redis, operator } = await startDeployed(t);
    await operator("ACL", "SETUSER", "default", "on", ">its-own", "-@admin", "+config|get");
    const store = await openRedisStore({
      url: redis.url.replace("redis://", "redis://:its-own@"),
      processId: "test",
      log,
    });
    t.after(() => store.close());
    assert.deepEqual(await store.checkDurability(), []);
  });
});

test("a replica's store works as the documented Redis user, which may do nothing else", async (t) => {
  const { redis, url, operator } = await startDeployed(t);
  const store = await openRedisStore({ url, processId: "test", log });
  t.after(() => store.close());
  assert.deepEqual(await store.checkDurability(), []);
  const [record] = recordExamples.value;
  assert.ok(record !== undefined);
  await store.transact((tx) => {
    tx.put({ kind: "value", id: "key", record });
    tx.append(changeExample);
  });
  await store.transact((tx) =>
    tx.put({ kind: "value", id: "key", record: { ...record, version: record.version + 1 } }),
  );
  assert.equal((await store.read("value", ["key"]))[0]?.version, record.version + 1);
  assert.deepEqual(await store.stateNames({ prefix: "k", after: null, limit: 10 }), ["kkey"]);
  assert.equal((await store.changes("", 10))?.changes.length, 1);
  assert.equal(await store.lastChange(), "0-1");
  assert.deepEqual(await store.openInstances(null as InstanceId | null, 10), []);
  const digest = await store.digest();
  assert.notEqual(digest, 0n);
  assert.deepEqual(await store.summary(), { digest, records: 1, position: "0-1" });
  await store.transact((tx) => tx.put({ kind: "value", id: "key", record: null }));
  // A check that is denied must not count as passed.
  await operator("ACL", "SETUSER", "epoxy", "-info");
  assert.match((await store.checkDurability()).join(), /allow INFO/);
  await operator("ACL", "SETUSER", "epoxy", "+info");

  const forbidden = [
    ["FLUSHALL"],
    ["FLUSHDB"],
    ["CONFIG", "SET", "appendfsync", "no"],
    ["KEYS", "*"],
    ["SHUTDOWN", "NOSAVE"],
    ["ACL", "LIST"],
    ["REPLICAOF", "127.0.0.1", "1"],
    ["SET", "another", "thing"],
    ["SCRIPT", "KILL"],
  ];
  for (const command of forbidden)
    await assert.rejects(queryRedis(url, [command]), /NOPERM/, command.join(" "));
  await assert.rejects(
    queryRedis(redis.url.replace("redis://", "redis://epoxy:wrong-secret@"), [
      ["GET", "m:replica"],
    ]),
    /WRONGPASS/,
  );
});
