import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { createDurabilityCheck } from "../../store/redis/durability.ts";
import { createMaxmemoryCheck } from "../../store/redis/maxmemory.ts";
import { queryRedis } from "../../store/redis/probe.ts";
import { startRedis } from "../support/redis.ts";
import { hangTimeoutMs, until } from "../support/wait.ts";

const settings = {
  appendonly: "yes",
  appendfsync: "always",
  "no-appendfsync-on-rewrite": "no",
  "maxmemory-policy": "noeviction",
};
const primary = "redis_version:7.0.15\r\nrole:master\r\ncluster_enabled:0\r\n";

/**
 * A Redis with these responses to INFO and CONFIG GET. null is a setting that it does not reveal.
 */
function redisWith(info: string, changed: Record<string, string | null> = {}) {
  const all: Record<string, string | null> = { ...settings, ...changed };
  return async (...[command, , name]: string[]): Promise<unknown> => {
    if (command === "INFO") return Buffer.from(info);
    if (command === "ACL") return Buffer.from("OK");
    const value = all[`${name}`];
    if (value === null)
      throw new Error("refused", {
        cause: Object.assign(new Error("NOPERM"), { name: "ReplyError" }),
      });
    return value === undefined ? [] : [Buffer.from(`${name}`), Buffer.from(value)];
  };
}

const notCalled = () => Promise.reject(new Error("nobody has to be the default user here"));

const cases: readonly {
  readonly name: string;
  readonly call: ReturnType<typeof redisWith>;
  readonly says: readonly RegExp[];
}[] = [
  { name: "a durable Redis 7 is safe", call: redisWith(primary), says: [] },
  {
    name: "Valkey is safe",
    call: redisWith("redis_version:7.2.4\r\nserver_name:valkey\r\nrole:master\r\n"),
    says: [],
  },
  {
    name: "Redis 6 is too old",
    call: redisWith(primary.replace("7.0.15", "6.2.14")),
    says: [/^Redis 6\.2\.14 is too old: install Redis 7/],
  },
  {
    name: "a Redis that reports no version is too old",
    call: redisWith("role:master\r\n"),
    says: [/^Redis unknown is too old/],
  },
  {
    name: "a Redis replica is unsafe",
    call: redisWith(primary.replace("role:master", "role:slave")),
    says: [/use the primary/],
  },
  {
    name: "Redis Cluster is rejected",
    call: redisWith(primary.replace("enabled:0", "enabled:1")),
    says: [/cluster-enabled no/],
  },
  {
    name: "a Redis that refuses writes after a failed snapshot is reported",
    call: redisWith(`${primary}rdb_last_bgsave_status:err\r\n`, {
      "stop-writes-on-bgsave-error": "yes",
      save: "3600 1",
    }),
    says: [/since a snapshot of it failed.*CONFIG SET save ""/],
  },
  {
    name: "a failed snapshot is ignored once snapshots are disabled",
    call: redisWith(`${primary}rdb_last_bgsave_status:err\r\n`, {
      "stop-writes-on-bgsave-error": "yes",
      save: "",
    }),
    says: [],
  },
  {
    name: "a Redis that cannot write its append-only file is reported",
    call: redisWith(`${primary}aof_last_write_status:err\r\n`),
    says: [
      /could not write its append-only file, and refuses every write until it can: check whether its disk is full/,
    ],
  },
  {
    name: "each setting that may lose data is reported with its fix",
    call: redisWith(primary, {
      appendonly: "no",
      appendfsync: "everysec",
      "no-appendfsync-on-rewrite": "yes",
      "maxmemory-policy": "allkeys-lru",
    }),
    says: [
      /^appendonly is 'no'.*CONFIG SET appendonly yes/,
      /^appendfsync is 'everysec'.*CONFIG SET appendfsync always/,
      /^no-appendfsync-on-rewrite is 'yes'/,
      /^maxmemory-policy is 'allkeys-lru'.*noeviction/,
    ],
  },
  {
    name: "a Redis that does not reveal a setting is not trusted",
    call: redisWith(primary, { appendfsync: null }),
    says: [/does not say what appendfsync is/],
  },
];
for (const { name, call, says } of cases) {
  test(name, async () => {
    const problems = await createDurabilityCheck(notCalled)(call);
    assert.equal(problems.length, says.length, problems.join("\n"));
    for (const [i, pattern] of says.entries()) assert.match(problems[i] as string, pattern);
  });
}

describe("Redis is not durable until its first append-only file is complete", () => {
  const infoOf = (run: string, isWriting: boolean) =>
    `${primary}run_id:${run}\r\naof_rewrite_in_progress:${isWriting ? 1 : 0}\r\naof_rewrite_scheduled:0\r\n`;
  const first = /first append-only file/;

  test("for a process that saw appendonly disabled", async () => {
    const check = createDurabilityCheck(notCalled);
    assert.match(
      (await check(redisWith(infoOf("a", false), { appendonly: "no" }))).join(),
      /appendonly is 'no'/,
    );
    assert.match((await check(redisWith(infoOf("a", true)))).join(), first);
    assert.deepEqual(await check(redisWith(infoOf("a", false))), []);
    assert.deepEqual(await check(redisWith(infoOf("a", true))), [], "rewriting it loses nothing");
  });

  test("for a process that starts during the rewrite, and after Redis was restarted", async () => {
    const check = createDurabilityCheck(notCalled);
    for (const run of ["a", "b"]) {
      for (let looks = 0; looks < 2; looks++)
        assert.match((await check(redisWith(infoOf(run, true)))).join(), first);
      assert.deepEqual(await check(redisWith(infoOf(run, false))), []);
      assert.deepEqual(await check(redisWith(infoOf(run, true))), []);
    }
    const scheduled = infoOf("c", false).replace("scheduled:0", "scheduled:1");
    assert.match((await check(redisWith(scheduled))).join(), first);
  });

  test("after appendonly is turned off and on, but stays durable during an ordinary rewrite", async (t) => {
    const redis = await startRedis({ args: ["--rdb-key-save-delay", "10000"] });
    t.after(() => redis.stop());
    const call = (...command: string[]) =>
      queryRedis(redis.url, [command]).then(([response]) => response);
    const untilWriting = async (isWriting: boolean) => {
      const holds = async () =>
        `${await call("INFO", "persistence")}`.includes("aof_rewrite_in_progress:1") === isWriting;
      await until(`the rewrite has ${isWriting ? "begun" : "ended"}`, holds, hangTimeoutMs, 5);
    };
    await call("MSET", ...Array.from({ length: 100 }, (_, i) => [`key ${i}`, ""]).flat());
    for (let round = 0; round < 2; round++) {
      await call("BGREWRITEAOF");
      await untilWriting(true);
      if (round === 0) await untilWriting(false);
    }
    assert.deepEqual(await createDurabilityCheck(notCalled)(call), []);

    await untilWriting(false);
    for (const value of ["no", "yes"]) await call("CONFIG", "SET", "appendonly", value);
    await untilWriting(true);
    const check = createDurabilityCheck(notCalled);
    assert.match((await check(call)).join(), first);
    await untilWriting(false);
    assert.deepEqual(await check(call), []);
  });
});

test("a Redis that blocks CONFIG is reported once, with what that means", async () => {
  const refused = Object.fromEntries(Object.keys(settings).map((name) => [name, null]));
  const problems = await createDurabilityCheck(notCalled)(redisWith(primary, refused));
  assert.equal(problems.length, 1);
  assert.match(
    problems[0] ?? "",
    /allow CONFIG GET\. A managed Redis that blocks CONFIG cannot be used/,
  );
});

test("Redis counts as full from exceeding maxmemory until it is clearly below it", async () => {
  const check = createMaxmemoryCheck();
  const isFull = async (used: number, notCounted = 0, max = 1000) =>
    (await check(
      async () =>
        `used_memory:${used}\r\nmaxmemory:${max}\r\nmem_not_counted_for_evict:${notCounted}\r\n`,
    )) !== null;
  const seen = [
    await isFull(1000),
    await isFull(1010, 20),
    await isFull(1001),
    await isFull(985),
    await isFull(979),
    await isFull(985),
  ];
  assert.deepEqual(seen, [false, false, true, true, false, false]);
  assert.equal(await isFull(1001, 0, 0), false, "0 is no limit");
});

test("a connection failure during the check is thrown, and not reported as a bad setting", async () => {
  const check = createDurabilityCheck(notCalled);
  const unreachable = async (command: string) => {
    if (command === "CONFIG") throw new Error("Redis cannot be reached");
    return primary;
  };
  await assert.rejects(check(unreachable), /cannot be reached/);
});
