/**
 * With `failover=synchronous`, a standby that is named is not enough: commits must be seen to wait
 * for it.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { StoreInDoubt } from "../../proposals/ports.ts";
import { oldReleaseWarnings } from "../../store/postgres/checks.ts";
import { increment } from "../proposals/store-harness.ts";
import { noCitus, startCitus } from "../support/citus.ts";
import { noPgBouncer, startPgBouncer } from "../support/pgbouncer.ts";
import { startPostgres, type TestPostgres } from "../support/postgres.ts";
import { alterSystem, connectTo, sql, sqlValue } from "../support/postgres-admin.ts";
import { startStandby } from "../support/postgres-standby.ts";
import { until } from "../support/wait.ts";
import {
  assertOnly,
  diagnosedProblems,
  isUnacknowledged,
  newReplica,
  notReady,
  openStore,
  refusals,
  retried,
  stopAfter,
  type Test,
  versionOf,
  watch,
} from "./stores.ts";

/**
 * The checkpointer turns the wait on and off. A pause stands for a long checkpoint, during which it
 * reloads nothing.
 * @returns resumes it
 */
async function pauseCheckpointer({ adminUrl }: TestPostgres): Promise<() => void> {
  // While it is idle, it holds no lock.
  const idle = "SELECT pid FROM pg_stat_activity WHERE wait_event = 'CheckpointerMain'";
  let pid: unknown;
  await until("the checkpointer is idle", async () => {
    pid = await sqlValue(adminUrl, idle);
    return pid !== undefined;
  });
  process.kill(Number(pid), "SIGSTOP");
  return () => process.kill(Number(pid), "SIGCONT");
}

const waiters = async ({ adminUrl }: TestPostgres) =>
  (
    await sql(
      adminUrl,
      "SELECT FROM pg_stat_activity WHERE wait_event_type = 'IPC' AND wait_event = 'SyncRep'",
    )
  ).length;

async function setUp(t: Test) {
  const primary = await stopAfter(t, startPostgres());
  const standby = await stopAfter(t, startStandby(primary));
  return { primary, standby, url: newReplica(primary.url, { failover: "synchronous" }).url };
}

test("a standby that is named while the checkpointer is busy gets every acknowledged commit", async (t) => {
  const { primary, standby, url } = await setUp(t);
  const running = await openStore(t, url);
  await assert.rejects(running.transact(increment("n")), notReady(refusals.noStandby));
  await standby.catchUp();
  standby.link.partition();
  const resume = await pauseCheckpointer(primary);
  await alterSystem(primary, "synchronous_standby_names", "*");

  // The second process starts inside the window, so it never sees the setting change.
  for (const store of [running, await openStore(t, url)]) {
    assertOnly(await retried(() => store.checkDurability()), refusals.noWait);
    await assert.rejects(store.transact(increment("n")), notReady(refusals.noWait));
    assert.equal(await versionOf(store), 0);
  }

  resume();
  standby.link.heal();
  assert.equal(await retried(() => running.transact(increment("n"))), 0);
  await primary.kill();
  await standby.promote();
  assert.equal(
    await versionOf(await openStore(t, Object.assign(new URL(url), { port: standby.port }).href)),
    1,
  );
});

test("a commit is not acknowledged if the setting was emptied and refilled while the process was idle, and the wait is off", async (t) => {
  const { primary, standby, url } = await setUp(t);
  await standby.makeSynchronous();
  const store = await openStore(t, url);
  await retried(() => store.transact(increment("n")));
  standby.link.partition();
  await alterSystem(primary, "synchronous_standby_names", "");
  // This commit returns once the checkpointer has turned the wait off.
  await sql(primary.adminUrl, "CREATE TABLE released ()");
  await pauseCheckpointer(primary);
  await alterSystem(primary, "synchronous_standby_names", "*");

  await assert.rejects(store.transact(increment("n")), isUnacknowledged);
  await assert.rejects(store.transact(increment("n")), notReady(refusals.noWait));
});

for (const [name, skip, urlOf] of [
  ["directly", false, async (_t, primary) => primary.url],
  [
    "behind PgBouncer",
    noPgBouncer,
    async (t, primary) => (await stopAfter(t, startPgBouncer(primary))).url,
  ],
])
  test(`a reload that leaves the wait on fails no commit and ends no session, ${name}`, {
    skip,
  }, async (t) => {
    const { primary, standby } = await setUp(t);
    await standby.makeSynchronous();
    const states: boolean[] = [];
    const { url } = newReplica(await urlOf(t, primary), { failover: "synchronous" });
    // With `callBytesMax`, each batch is a transaction of several calls.
    for (const options of [{}, { callBytesMax: 1 }]) {
      const store = await openStore(t, url, {
        ...options,
        onStateChange: (isReachable) => states.push(isReachable),
      });
      await retried(() => store.transact(increment("n")));
      for (const size of ["5MB", "6MB"]) {
        await alterSystem(primary, "work_mem", size);
        await store.transact((tx) => ["n", "m"].map((key) => increment(key)(tx)));
      }
      assert.deepEqual(
        [await store.checkDurability(), await versionOf(store)],
        [[], 3 * states.length],
      );
    }
    assert.deepEqual(states, [true, true]);
  });

test("a commit is not reported as refused if the check of its wait runs into a lock timeout", async (t) => {
  const { primary, standby, url } = await setUp(t);
  await standby.makeSynchronous();
  const admin = await connectTo(primary.adminUrl);
  t.after(() => admin.end());
  const store = await openStore(t, url, {
    onStateChange: (isReachable) => void (isReachable || admin.query("ROLLBACK").catch(() => {})),
  });
  await retried(() => store.transact(increment("n")));
  // After this reload, the next commit is followed by a probe, which reads the locked view.
  await alterSystem(primary, "lock_timeout", "100ms");
  await admin.query(
    "BEGIN; SET LOCAL lock_timeout = 0; ALTER VIEW pg_stat_activity SET (security_barrier = false)",
  );
  await store
    .transact(increment("n"))
    .catch((error) => assert.ok(error instanceof StoreInDoubt, error));
  assert.equal(await retried(() => versionOf(store)), 2);
});

test("the wait is verified under another role and without track_activities, and a missing privilege is named", async (t) => {
  const { primary, standby, url } = await setUp(t);
  await sql(
    primary.adminUrl,
    "CREATE ROLE app LOGIN PASSWORD 'app' IN ROLE epoxy; ALTER ROLE app SET role = epoxy",
  );
  await alterSystem(primary, "track_activities", "off");
  await standby.makeSynchronous();
  const store = await openStore(
    t,
    Object.assign(new URL(url), { username: "app", password: "app" }).href,
  );
  assert.equal(await retried(() => store.transact(increment("n"))), 0);

  await sql(primary.adminUrl, "REVOKE EXECUTE ON FUNCTION pg_conf_load_time() FROM PUBLIC");
  await assert.rejects(
    openStore(t, url, { connectMs: 0 }),
    notReady(/pg_conf_load_time\): run GRANT EXECUTE on that function/),
  );
});

test("while the standby is down, attempts to connect do not pile up waiting backends", async (t) => {
  const { primary, standby, url } = await setUp(t);
  await standby.makeSynchronous();
  const store = await openStore(t, url);
  await retried(() => store.transact(increment("n")));
  standby.link.partition();
  const write = watch(store.transact(increment("n")));
  await until("the commit waits", async () => (await waiters(primary)) === 1);
  for (let attempt = 0; attempt < 3; attempt++)
    await assert.rejects(openStore(t, url, { commandTimeoutMs: 500, connectMs: 0 }), {
      code: "notReady",
    });
  assert.equal(await waiters(primary), 1);
  standby.link.heal();
  assert.equal(await write.promise, 1);
});

test("with max_wal_senders = 0, under which no commit waits, commits are refused", async (t) => {
  const server = await stopAfter(
    t,
    startPostgres({ settings: { max_wal_senders: 0, synchronous_standby_names: "*" } }),
  );
  const { url } = newReplica(server.url, { failover: "synchronous" });
  const problem = /has max_wal_senders = 0, so no commit waits.*: raise max_wal_senders/;
  await assert.rejects((await openStore(t, url)).transact(increment("n")), notReady(problem));
  assertOnly(await diagnosedProblems(url), problem);
  assert.equal(await (await openStore(t, newReplica(server.url).url)).transact(increment("n")), 0);
});

test("minor releases that can skip the wait after a restart get a warning", () => {
  assertOnly(
    oldReleaseWarnings(150_012),
    /^PostgreSQL 15\.12 can skip the wait.*: upgrade to 15\.13 or newer/,
  );
  for (const version of [160_008, 170_004]) assert.equal(oldReleaseWarnings(version).length, 1);
  for (const version of [150_013, 160_009, 170_005, 180_000])
    assert.deepEqual(oldReleaseWarnings(version), []);
});

test("Citus: commits are refused until each data node waits for its standby", {
  skip: noCitus,
}, async (t) => {
  const citus = await stopAfter(t, startCitus({ settings: { "citus.shard_count": 4 } }));
  const { url } = newReplica(citus.url, { failover: "synchronous" });
  const running = await openStore(t, url);
  const [prompt, late] = citus.dataNodes;
  const standbyOf = (node: TestPostgres) => stopAfter(t, startStandby(node, citus.settings));
  for (const node of [citus.coordinator, prompt]) await (await standbyOf(node)).makeSynchronous();
  const standby = await standbyOf(late);
  const resume = await pauseCheckpointer(late);
  await standby.makeSynchronous();

  const problem = new RegExp(
    `The Citus data node 127.0.0.1:${late.port} ${refusals.noWait.source}`,
  );
  for (const store of [running, await openStore(t, url)]) {
    assertOnly(await retried(() => store.checkDurability()), problem);
    await assert.rejects(store.transact(increment("n")), notReady(problem));
  }
  resume();
  assert.equal(await retried(() => running.transact(increment("n"))), 0);
});
