/**
 * Failing AOF rewrites, replication, Sentinel and a busy script, as a server and `epoxy doctor` see
 * them under the shipped ACL.
 */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { checkStore } from "../../cli/commands/doctor-services.ts";
import { asEpoxyUser } from "../../cli/dev/redis-files.ts";
import { openStore } from "../../server/store/open.ts";
import { inspectRedis } from "../../store/redis/inspect.ts";
import { increment } from "../proposals/store-harness.ts";
import { noLog } from "../support/log.ts";
import { blockAofRewrites, startRedis, startShippedRedis } from "../support/redis.ts";
import { hangTimeoutMs, until } from "../support/wait.ts";

const doctor = (storeUrl: string) => checkStore({ storeUrl } as never, []);

async function start(t: TestContext, args: readonly string[] = []) {
  const redis = await startShippedRedis(args);
  const url = asEpoxyUser(redis.url);
  const store = await openStore({
    url,
    processId: "test",
    log: noLog,
    commandTimeoutMs: hangTimeoutMs,
    connectMs: hangTimeoutMs,
  });
  t.after(() => store.close().then(redis.stop));
  const operator = inspectRedis(redis.url, hangTimeoutMs).call;
  const untilInfo = (pattern: RegExp) =>
    until(`INFO has ${pattern}`, async () => pattern.test(`${await operator("INFO")}`));
  /** Asserts that these are the only advisories, and that they are no refusal. */
  const assertAdvisories = async (...codes: string[]) => {
    const advisories = await store.checkAdvisories();
    assert.deepEqual(
      advisories.map(({ code }) => code),
      codes,
    );
    assert.deepEqual([await store.checkDurability(), await operator("ACL", "LOG")], [[], []]);
    const findings = await doctor(url);
    assert.ok(findings.every(({ ok }) => ok));
    assert.deepEqual(
      findings.filter(({ warning }) => warning).map(({ found, fix }) => `${found}: ${fix}`),
      advisories.map(({ message }) => message),
    );
  };
  return { redis, url, store, operator, untilInfo, assertAdvisories };
}

test("AOF rewrites whose process is killed are counted and reported until one succeeds", async (t) => {
  const { redis, store, operator, untilInfo, assertAdvisories } = await start(t, [
    "--logfile",
    "redis.log",
  ]);
  const before = (await store.usage()).aof.bytes;
  await store.transact(increment("n"));
  assert.ok((await store.usage()).aof.bytes > before);
  await assertAdvisories();
  // In microseconds for each key, so that the rewrite still runs when it is killed.
  await operator("CONFIG", "SET", "rdb-key-save-delay", "100000000");
  for (const failures of [1, 2]) {
    await operator("BGREWRITEAOF");
    const started = [
      ...readFileSync(join(redis.folder, "redis.log"), "utf8").matchAll(
        /rewriting started by pid (\d+)/g,
      ),
    ];
    process.kill(Number(started[failures - 1][1]), "SIGKILL");
    await untilInfo(/aof_rewrite_in_progress:0/);
    assert.equal((await store.usage()).aof.rewriteFailures, failures);
    await assertAdvisories("aofRewriteFailed");
  }
  await operator("CONFIG", "SET", "rdb-key-save-delay", "0");
  await operator("BGREWRITEAOF");
  await untilInfo(/aof_rewrite_in_progress:0/);
  assert.equal((await store.usage()).aof.rewriteFailures, 0);
  await assertAdvisories();
});

test("an AOF rewrite that cannot start counts as a failure", async (t) => {
  const { redis, store, operator, assertAdvisories } = await start(t);
  blockAofRewrites(redis.folder);
  await assert.rejects(operator("BGREWRITEAOF"));
  assert.equal((await store.usage()).aof.rewriteFailures, 1);
  await assertAdvisories("aofRewriteFailed");
});

test("a Redis with a replica and a promoted replica get a warning, and both accept writes", async (t) => {
  const primary = await start(t, ["--repl-diskless-sync-delay", "0"]);
  const replica = await start(t);
  await replica.operator("REPLICAOF", "127.0.0.1", `${primary.redis.port}`);
  await replica.untilInfo(
    /aof_rewrite_in_progress:0\s+aof_rewrite_scheduled:0.*master_link_status:up/s,
  );
  await primary.assertAdvisories("redisHasReplicas");
  await primary.store.transact(increment("n"));

  await replica.operator("REPLICAOF", "NO", "ONE");
  await replica.assertAdvisories("redisPromoted");
  await replica.store.transact(increment("n"));
  await primary.untilInfo(/connected_slaves:0/);
  await primary.assertAdvisories();
});

test("doctor and a server name a Sentinel as unsupported", async (t) => {
  const configuration = (folder: string) => {
    const path = join(folder, "sentinel.conf");
    writeFileSync(path, `bind 127.0.0.1\ndir ${folder}\n`);
    return path;
  };
  const sentinel = await startRedis({ configuration, args: ["--sentinel"] });
  t.after(() => sentinel.stop());
  const unsupported = /is a Sentinel, which is unsupported/;
  const [finding] = await doctor(sentinel.url);
  assert.equal(finding.ok, false);
  assert.match(finding.found, unsupported);

  // Opening reports its last error at the deadline, which may pass before the first reply.
  const open = () =>
    openStore({ url: sentinel.url, processId: "test", log: noLog, connectMs: 200 });
  await until("the server names it", async () =>
    unsupported.test(await open().catch(({ message }) => message)),
  );
});

test("a write, the durability check and doctor name a busy script, and SCRIPT KILL ends it", async (t) => {
  const { url, store, operator, assertAdvisories } = await start(t, [
    "--busy-reply-threshold",
    "1",
  ]);
  const script = assert.rejects(operator("EVAL", "while true do end", "0"), /killed/);
  await until("Redis is busy", async () =>
    /^BUSY/.test(await operator("PING").catch(({ message }) => message)),
  );
  const busy = /is blocked by a long script .*: wait for it to end, or run 'SCRIPT KILL'/;
  await assert.rejects(store.transact(increment("n")), { code: "notReady", message: busy });
  assert.match((await store.checkDurability()).join(), busy);
  const [{ found, fix }] = await doctor(url);
  assert.match(`${found}: ${fix}`, busy);

  await operator("SCRIPT", "KILL");
  await script;
  await store.transact(increment("n"));
  await assertAdvisories();
});
