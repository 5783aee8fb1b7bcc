/** Settings that could lose an acknowledged write, and conditions that block or slow commits. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { rm, symlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { StoreInDoubt } from "../../proposals/ports.ts";
import { increment, progress, putAll } from "../proposals/store-harness.ts";
import { startPostgres, type TestPostgres } from "../support/postgres.ts";
import { alterSystem, connectTo, sql, sqlValue } from "../support/postgres-admin.ts";
import { startPostgresProxy } from "../support/postgres-proxy.ts";
import { until } from "../support/wait.ts";
import {
  assertOnly,
  diagnosedProblems,
  newReplica,
  notReady,
  openStore,
  retried,
  stopAfter,
  versionOf,
} from "./stores.ts";

let server: TestPostgres;
before(async () => {
  server = await startPostgres();
});
after(() => server.stop());

for (const { name, unsafe, safe, problem } of [
  {
    name: "fsync",
    unsafe: "off",
    safe: "on",
    problem: /has fsync off.*lose acknowledged writes: set fsync = on/,
  },
  {
    name: "full_page_writes",
    unsafe: "off",
    safe: "on",
    problem: /has full_page_writes off.*corrupt.*: set full_page_writes = on/,
  },
  {
    name: "synchronous_commit",
    unsafe: "off",
    safe: "on",
    problem: /has synchronous_commit off.*lose.*: set synchronous_commit = on/,
  },
  {
    name: "client_min_messages",
    unsafe: "error",
    safe: "notice",
    problem: /suppresses warnings.*: set client_min_messages = notice/,
  },
])
  test(`${name} = ${unsafe} refuses the next commit of a running and of a starting process, until it is ${safe} again`, async (t) => {
    const { url } = newReplica(server.url);
    const running = await openStore(t, url);
    await running.transact(increment("n"));
    t.after(() => alterSystem(server, name, safe));
    await alterSystem(server, name, unsafe);
    await assert.rejects(running.transact(increment("n")), notReady(problem));

    const reported: string[] = [];
    const starting = await openStore(t, url, {
      onStateChange: (_, problems) => reported.push(...problems),
    });
    await assert.rejects(starting.transact(increment("n")), notReady(problem));
    for (const problems of [
      reported,
      await running.checkDurability(),
      await diagnosedProblems(url),
    ])
      assertOnly(problems, problem);
    assert.equal(await versionOf(starting), 1);

    await alterSystem(server, name, safe);
    assert.deepEqual(
      [await running.transact(increment("n")), await starting.transact(increment("n"))],
      [1, 2],
    );
    assert.deepEqual([await running.checkDurability(), await diagnosedProblems(url)], [[], []]);
  });

test("a setting of the role, which only new connections get, is corrected without a restart of the process", async (t) => {
  const { url } = newReplica(server.url);
  const reset = () => sql(server.url, "ALTER ROLE epoxy RESET synchronous_commit");
  t.after(reset);
  await sql(server.url, "ALTER ROLE epoxy SET synchronous_commit = off");
  // Only `refused` has opened the connection that checks the settings.
  const refused = await openStore(t, url);
  const idle = await openStore(t, url);
  await assert.rejects(refused.transact(increment("n")), notReady(/has synchronous_commit off/));
  await reset();
  assert.equal(await retried(() => refused.transact(increment("n"))), 0);
  assert.equal(await retried(() => idle.transact(increment("n"))), 1);
});

test("without a synchronous standby, synchronous_commit = local is durable", async (t) => {
  t.after(() => alterSystem(server, "synchronous_commit", "on"));
  await alterSystem(server, "synchronous_commit", "local");
  const store = await openStore(t, newReplica(server.url).url);
  assert.deepEqual([await store.checkDurability(), await store.transact(increment("n"))], [[], 0]);
});

test("an unlogged table refuses commits from the next check on, until it is logged again", async (t) => {
  const { url, schema } = newReplica(server.url);
  const problem = new RegExp(
    `has an unlogged table in the schema "?${schema}.*a crash would empty: run ALTER TABLE … SET LOGGED`,
  );
  const running = await openStore(t, url);
  await sql(server.url, `ALTER TABLE ${schema}.data SET UNLOGGED`);
  for (const problems of [await running.checkDurability(), await diagnosedProblems(url)])
    assertOnly(problems, problem);
  for (const store of [running, await openStore(t, url)])
    await assert.rejects(store.transact(increment("n")), notReady(problem));
  await sql(server.url, `ALTER TABLE ${schema}.data SET LOGGED`);
  assert.equal(await running.transact(increment("n")), 0);
});

test("a long-held snapshot is reported with its holder, and does not stop commits", async (t) => {
  const { url } = newReplica(server.url);
  const store = await openStore(t, url);
  const warnings = () => store.checkWarnings();
  const holder = await connectTo(server.adminUrl);
  t.after(() => holder.end());
  await holder.query("BEGIN ISOLATION LEVEL REPEATABLE READ");
  const [{ pid }] = (await holder.query("SELECT pg_backend_pid() AS pid")).rows;
  assert.deepEqual(await warnings(), []);

  await sql(
    server.url,
    "DO $$ BEGIN FOR i IN 1..10001 LOOP PERFORM pg_current_xact_id(); COMMIT; END LOOP; END $$",
  );
  const warning = new RegExp(
    `long-held snapshot.*slows every commit.*process ${pid} of user postgres.*pg_terminate_backend\\(${pid}\\)`,
  );
  for (const texts of [await warnings(), await diagnosedProblems(url)]) assertOnly(texts, warning);
  assert.ok((store.oldestSnapshotAge?.() ?? 0) > 10_000);
  assert.deepEqual([await store.checkDurability(), await store.transact(increment("n"))], [[], 0]);

  await sql(server.adminUrl, `SELECT pg_terminate_backend(${pid})`);
  await until("the warning is gone", async () => (await warnings()).length === 0);
  assert.ok((store.oldestSnapshotAge?.() ?? Number.NaN) <= 10_000);
  assert.deepEqual(await diagnosedProblems(url), []);
});

const noFullDevice = !existsSync("/dev/full") && "this system has no /dev/full";

test("a full disk refuses a batch whole as storageFull, and reads go on", {
  skip: noFullDevice,
}, async (t) => {
  const full = await stopAfter(t, startPostgres());
  const store = await openStore(t, full.url);
  const file = join(
    full.data,
    `${await sqlValue(full.url, "SELECT pg_relation_filepath('epoxy.data')")}`,
  );
  const replaceFile = async (create: () => Promise<void>) => {
    await full.shutDown();
    await rm(file);
    await create();
    await full.restart();
    await retried(() => versionOf(store));
  };
  // The table is still empty, so its first row extends the file. That write fails with ENOSPC.
  await replaceFile(() => symlink("/dev/full", file));
  const write = () =>
    store.transact((tx) => {
      putAll(progress([[1, 1]]))(tx);
      return increment("n")(tx);
    });
  const noSpace = /PostgreSQL has no disk space left: enlarge its disk/;
  await assert.rejects(write(), { code: "storageFull", message: noSpace });
  assert.match(`${await store.checkCapacity()}`, noSpace);
  assert.deepEqual(
    [await versionOf(store), await store.read("progress", [""]), store.counter()],
    [0, [null], 0],
  );

  await replaceFile(() => writeFile(file, ""));
  assert.equal(await write(), 0);
  assert.equal(await store.checkCapacity(), null);
});

/**
 * Runs `statement` for each row that a commit writes to `head`, at once or when the transaction
 * commits.
 */
async function onCommits(
  schema: string,
  when: "IMMEDIATE" | "DEFERRED",
  statement: string,
): Promise<void> {
  await sql(
    server.url,
    `CREATE FUNCTION ${schema}.injected() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN ${statement}; RETURN NULL; END $$;
     CREATE CONSTRAINT TRIGGER injected AFTER UPDATE ON ${schema}.head INITIALLY ${when} FOR EACH ROW EXECUTE FUNCTION ${schema}.injected()`,
  );
}

for (const callBytesMax of [undefined, 1])
  test(`a full disk is recognized in another language, with ${callBytesMax === 1 ? "several calls" : "one call"} for a batch`, async (t) => {
    const { url, schema } = newReplica(server.url);
    const proxy = await stopAfter(t, startPostgresProxy(server.port));
    proxy.translateErrors();
    const states: boolean[] = [];
    const store = await openStore(t, proxy.through(url), {
      callBytesMax,
      onStateChange: (isReachable) => states.push(isReachable),
    });
    await onCommits(
      schema,
      "IMMEDIATE",
      "IF NEW.counter > OLD.counter THEN RAISE disk_full; END IF",
    );
    const write = () => store.transact((tx) => ["a", "b"].map((key) => increment(key)(tx)));
    await assert.rejects(write(), { code: "storageFull" });
    assert.deepEqual(states, [true]);

    // If the connection ends after the error, that may have been a PANIC during the commit. The
    // next session finds the outcome.
    void proxy.holdRequest(/^Q.{4}\0$/s).then(({ drop }) => drop());
    await assert.rejects(write(), { code: "notReady" });
    assert.deepEqual(states, [true, false, true]);
  });

test("a warning before the commit, as of transaction ID wraparound, fails neither a start nor a write", async (t) => {
  const { url, schema } = newReplica(server.url);
  await openStore(t, url);
  await onCommits(schema, "IMMEDIATE", "RAISE WARNING 'database must be vacuumed'");
  const store = await openStore(t, url, { connectMs: 0 });
  assert.equal(await store.transact(increment("n")), 0);
});

test("a warning during the commit leaves the write in doubt", async (t) => {
  const { url, schema } = newReplica(server.url);
  const store = await openStore(t, url, { resendMs: 0 });
  await onCommits(schema, "DEFERRED", "RAISE WARNING 'the commit is incomplete'");
  await assert.rejects(store.transact(increment("n")), StoreInDoubt);
});
