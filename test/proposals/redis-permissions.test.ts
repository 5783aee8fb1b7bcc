/**
 * The shipped ACL against the records and commands of the store, and the check that finds what an
 * installed ACL lacks.
 */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { type TestContext, test } from "node:test";
import { asEpoxyUser } from "../../cli/dev/redis-files.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import type { RecordKind, Write } from "../../protocol/types.ts";
import { KEY_PREFIXES, recordName } from "../../store/keys.ts";
import { aclFile } from "../../store/redis/permissions.ts";
import { queryRedis } from "../../store/redis/probe.ts";
import { openRedisStore } from "../../store/redis/store.ts";
import { textOf } from "../support/doc-blocks.ts";
import { noLog as log } from "../support/log.ts";
import { startShippedRedis } from "../support/redis.ts";
import { eventually, hangTimeoutMs } from "../support/wait.ts";
import { recordExamples } from "../support/wire-examples.ts";
import { put, putAll } from "./store-harness.ts";

async function start(t: TestContext) {
  const redis = await startShippedRedis();
  t.after(() => redis.stop());
  const open = async () => {
    const store = await openRedisStore({ url: asEpoxyUser(redis.url), processId: "test", log });
    t.after(() => store.close());
    return store;
  };
  const admin = async (...command: string[]) =>
    (await queryRedis(redis.url, [command], hangTimeoutMs))[0];
  return { redis, open, store: await open(), admin };
}

test("deploy/redis/users.acl is the ACL that the code derives from its key prefixes and commands", () => {
  assert.equal(textOf("deploy/redis/users.acl"), aclFile());
});

test("the shipped user may run every command that the Lua scripts name", () => {
  const folder = new URL("../../store/redis/", import.meta.url);
  const scripts = readdirSync(folder).flatMap((name) =>
    name.endsWith(".lua") ? [readFileSync(new URL(name, folder), "utf8")] : [],
  );
  const commands = new Set(
    [...scripts.join("").matchAll(/call(?:Many)?\(\s*'([A-Z]+)'/g)].map(([, name = ""]) =>
      name.toLowerCase(),
    ),
  );
  assert.ok(commands.size > 10);
  for (const name of commands) assert.ok(aclFile().includes(` +${name} `), name);
});

test("the shipped user stores every kind of record, Redis refuses nothing, and all survive a restart", async (t) => {
  const { redis, store, open, admin } = await start(t);
  const kinds = Object.keys(recordExamples) as RecordKind[];
  const idOf = (kind: RecordKind) => (recordName(kind, "").endsWith(":") ? "1.1" : "");
  for (const kind of kinds)
    await store.transact((tx) =>
      tx.put({ kind, id: idOf(kind), record: recordExamples[kind][0] } as Write),
    );
  assert.deepEqual(await store.checkDurability(), []);
  assert.deepEqual(await admin("ACL", "LOG"), []);
  await store.close();
  await redis.kill();
  await redis.restart();
  const reopened = await open();
  for (const kind of kinds)
    assert.deepEqual(await reopened.read(kind, [idOf(kind)]), [recordExamples[kind][0]], kind);
});

test("each missing key prefix or command makes the store unsafe, and is named with a command that grants it", async (t) => {
  const { store, admin } = await start(t);
  const keysWithout = (prefix: string) => [
    "resetkeys",
    ...KEY_PREFIXES.flatMap((each) => (each === prefix ? [] : [`~${each}*`])),
  ];
  const cases = [
    ...KEY_PREFIXES.filter((prefix) => prefix !== "s:").map((prefix) => ({
      rules: keysWithout(prefix),
      missing: `~${prefix}*`,
    })),
    { rules: [...keysWithout("l:"), "%R~l:*"], missing: "~l:*" },
    { rules: [...keysWithout("l:"), "%W~l:*"], missing: "~l:*" },
    ...["set", "mset", "exists", "xadd", "zcard", "eval", "evalsha"].map((name) => ({
      rules: [`-${name}`],
      missing: `+${name}`,
    })),
  ];
  for (const { rules, missing } of cases) {
    await admin("ACL", "SETUSER", "epoxy", ...rules);
    const [problem, ...more] = await store.checkDurability();
    assert.deepEqual(more, []);
    const fix = /run '([^']*)'/.exec(problem ?? "")?.[1] ?? "";
    assert.equal(fix, `ACL SETUSER epoxy ${missing}`);
    await admin(...fix.split(" "));
    assert.deepEqual(await store.checkDurability(), []);
  }
});

test("a user that may only read the sets or the outcomes writes no part of a transaction", async (t) => {
  const { store, admin } = await start(t);
  for (const readOnly of ["s:", "p:"]) {
    await admin(
      "ACL",
      "SETUSER",
      "epoxy",
      "resetkeys",
      ...KEY_PREFIXES.map((prefix) => `${prefix === readOnly ? "%R" : ""}~${prefix}*`),
    );
    await assert.rejects(store.transact(putAll(put("key", "1", 1))), {
      code: "notReady",
      message: /NOPERM/,
    });
    assert.equal(await admin("DBSIZE"), 0);
  }
});

test("a default user without the lease prefix makes the store unsafe", async (t) => {
  const { store, admin } = await start(t);
  await admin("ACL", "SETUSER", "default", "resetkeys", "~[^l]:*");
  assert.match(
    (await store.checkDurability()).join(),
    /^The default user may not run MSET .*'ACL SETUSER default ~\* &\* \+@all'/,
  );
});

test("the ACL that 0.7.0 shipped lacks nothing", async (t) => {
  const { store, admin } = await start(t);
  const rules =
    "resetkeys ~x:* ~v:* ~s:* ~m:* ~i:* ~p:* ~r:* ~b:* ~l:* resetchannels -@all +get +mget +getrange +exists +set +mset +del +incr +expire +hget +hset +zadd +zcard +zrem +zrangebylex +zremrangebylex +xadd +xrange +xrevrange +evalsha +eval +script|load +info +config|get +auth +hello +ping +select +client|setname +acl|dryrun +quit";
  await admin("ACL", "SETUSER", "epoxy", ...rules.split(" "));
  assert.deepEqual(await store.checkDurability(), []);
});

test("the shipped configuration keeps sets of the longest names in the compact encoding", async (t) => {
  const { store, admin } = await start(t);
  const lease = "0".repeat(32);
  await store.transact((tx) => {
    for (let i = 0; i < 100; i++) {
      const write = put(`${i}`.padEnd(fixedLimits.keyBytesMax, "n"), "1", 1);
      tx.put({ ...write, record: { ...write.record, lease } } as Write);
    }
  });
  await eventually(
    "all names are in leaves",
    hangTimeoutMs,
    async () => !(await store.moveNames(128)),
  );
  const leaves = (await admin(
    "EVAL",
    "local e = {} for i, k in ipairs(redis.call('KEYS', 's:leaves:*')) do e[i] = redis.call('OBJECT', 'ENCODING', k) end return e",
    "0",
  )) as string[];
  assert.ok(leaves.length > 1);
  assert.deepEqual(new Set(leaves), new Set(["listpack"]));
});
