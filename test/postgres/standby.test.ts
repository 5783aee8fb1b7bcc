/**
 * With `failover=synchronous`, no process reveals a write before the synchronous standby has it.
 */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { setImmediate as nextTurn } from "node:timers/promises";
import { StoreInDoubt } from "../../proposals/ports.ts";
import { increment, put, putAll } from "../proposals/store-harness.ts";
import { startPostgres, type TestPostgres } from "../support/postgres.ts";
import { alterSystem, sql, sqlValue, withParameters } from "../support/postgres-admin.ts";
import { startPostgresProxy } from "../support/postgres-proxy.ts";
import { startStandby, type TestStandby } from "../support/postgres-standby.ts";
import { until } from "../support/wait.ts";
import {
  assertOnly,
  assertRefusedAtStart,
  diagnosedProblems,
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

let primary: TestPostgres;
let standby: TestStandby;
before(async () => {
  primary = await startPostgres();
  standby = await startStandby(primary);
  await standby.makeSynchronous();
});
after(() => Promise.all([standby.stop(), primary.stop()]));

/**
 * Opens processes by name on a replica whose key `n` has version 1, which each of them has read.
 */
async function setUp(t: Test) {
  const { url, schema } = newReplica(primary.url, { failover: "synchronous" });
  t.after(() => standby.link.heal());
  const open = (name: string) => openStore(t, withParameters(url, { application_name: name }));
  const writer = await open("writer");
  const reader = await open("reader");
  const checker = await open("checker");
  // Until the checkpointer has reloaded the setting, commits are refused.
  await retried(() => writer.transact(increment("n")));
  for (const store of [reader, checker]) await store.checkDurability();
  for (const store of [reader, checker])
    assert.equal(await store.transact((tx) => tx.get("value", "n")?.version), 1);
  const counterAt = async ({ url }: TestPostgres) =>
    Number(await sqlValue(url, `SELECT counter FROM ${schema}.head`));
  return { url, open, writer, reader, checker, counterAt };
}

/**
 * Resolves when the process waits in the database for the standby, or for a lock of one that does.
 * Its request must still be in flight.
 */
async function assertWaits(
  name: string,
  call: string,
  request: { readonly isSettled: boolean },
): Promise<void> {
  const text = `SELECT FROM pg_stat_activity WHERE application_name = $1 AND query ~ $2 AND (wait_event = 'SyncRep' OR wait_event_type = 'Lock')`;
  await until(
    `${name} waits in ${call}`,
    async () => request.isSettled || (await sql(primary.adminUrl, text, [name, call])).length > 0,
  );
  assert.equal(request.isSettled, false, `${name} got a response without the standby`);
}

/** A session starts with a probe of the wait, unless another backend waits already. */
const NEW_SESSION = "pg_logical_emit_message|attach_1";

const interruptions = {
  "its wait is cancelled": () =>
    sql(
      primary.adminUrl,
      "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'",
    ),
  "the primary crashes": () => primary.restart(),
};

for (const [name, interrupt] of Object.entries(interruptions))
  test(`a commit that the standby lacks is neither acknowledged nor read after ${name}`, async (t) => {
    const { open, writer, reader, checker, counterAt } = await setUp(t);
    standby.link.partition();
    const write = watch(writer.transact(increment("n")));
    await assertWaits("writer", "commit_1", write);
    await interrupt();
    await assertWaits("writer", NEW_SESSION, write);
    assert.equal(await counterAt(primary), 2, "the commit is visible on the primary");

    const read = watch(retried(() => versionOf(reader)));
    const check = watch(retried(() => checker.transact((tx) => tx.get("value", "n")?.version)));
    const start = watch(open("starter").then((store) => retried(() => versionOf(store))));
    for (const [who, request] of Object.entries({ reader: read, checker: check, starter: start }))
      await assertWaits(who, `confirm_1|${NEW_SESSION}`, request);
    assert.equal(write.isSettled, false);

    standby.link.heal();
    assert.deepEqual(
      await Promise.all([write, read, check, start].map(({ promise }) => promise)),
      [1, 2, 2, 2],
    );
    await standby.catchUp();
    assert.equal(await counterAt(standby), 2);
  });

// PostgreSQL releases the waiting commits without a warning when synchronous_standby_names is
// emptied.
test("a commit that waits while the synchronous standby is removed is not acknowledged, and later ones are refused", async (t) => {
  const { url, writer, reader } = await setUp(t);
  standby.link.partition();
  const write = watch(writer.transact(increment("n")));
  await assertWaits("writer", "commit_1", write);
  t.after(() => standby.makeSynchronous());
  await alterSystem(primary, "synchronous_standby_names", "");
  await assert.rejects(write.promise, StoreInDoubt);
  for (const store of [writer, reader]) {
    assertOnly(await retried(() => store.checkDurability()), refusals.noStandby);
    await assert.rejects(store.transact(increment("n")), notReady(refusals.noStandby));
  }
  assertOnly(await diagnosedProblems(url), refusals.noStandby);

  standby.link.heal();
  await standby.makeSynchronous();
  assert.equal(await retried(() => writer.transact(increment("n"))), 2);
});

for (const level of ["local", "remote_write"])
  test(`synchronous_commit = ${level} refuses commits where there is a synchronous standby`, async (t) => {
    const { url, writer } = await setUp(t);
    const problem =
      /does not wait until its synchronous standby has flushed a commit.*: set synchronous_commit = on/;
    t.after(() => alterSystem(primary, "synchronous_commit", "on"));
    await alterSystem(primary, "synchronous_commit", level);
    await assert.rejects(writer.transact(increment("n")), notReady(problem));
    assertOnly(await diagnosedProblems(url), problem);
    await alterSystem(primary, "synchronous_commit", "remote_apply");
    assert.equal(await writer.transact(increment("n")), 1);
  });

test("a read does not overtake an earlier one that waits for its confirmation", async (t) => {
  const { url, writer } = await setUp(t);
  const proxy = await stopAfter(t, startPostgresProxy(primary.port));
  const store = await openStore(t, proxy.through(url));
  const versions: number[] = [];
  const pending: Promise<unknown>[] = [];
  const read = async () => {
    const held = proxy.holdRequest(/records_1/);
    pending.push(versionOf(store).then((version) => versions.push(version)));
    await (await held).deliver();
  };
  await writer.transact(increment("n"));
  const confirmation = proxy.holdRequest(/confirm_1/);
  const commit = proxy.holdRequest(/commit_1/);
  await read();
  await confirmation;
  // This commit queues behind the first read's confirmation, and the second read's confirmation
  // behind the commit.
  pending.push(
    store.transact((tx) =>
      tx.put({ kind: "disk", id: "", record: { incarnation: "0".repeat(32) } }),
    ),
  );
  await nextTurn();
  await read();
  await writer.transact(increment("n"));
  await (await confirmation).deliver();
  await commit;
  await read();
  await (await commit).deliver();
  await Promise.all(pending);
  assert.deepEqual(versions, [2, 2, 3]);
});

test("a batch of several calls is not acknowledged if the synchronous standby is removed during its commit", async (t) => {
  const { url } = await setUp(t);
  const store = await openStore(t, withParameters(url, { application_name: "large" }), {
    callBytesMax: 1,
  });
  standby.link.partition();
  const write = watch(store.transact(putAll(put("a", "v", 1), put("b", "v", 1))));
  await assertWaits("large", "COMMIT", write);
  t.after(() => standby.makeSynchronous());
  await alterSystem(primary, "synchronous_standby_names", "");
  await assert.rejects(write.promise, StoreInDoubt);
});

test("the URL of a standby is refused", async (t) => {
  await assertRefusedAtStart(t, standby.url, refusals.standby);
});

test("processes with different failover settings are reported", async (t) => {
  const { url, writer } = await setUp(t);
  assert.deepEqual(await writer.checkWarnings(), []);
  await openStore(t, withParameters(url, { failover: "storage" }));
  const warnings = await writer.checkWarnings();
  assertOnly(
    warnings,
    /failover storage from the process that started last, but it is synchronous here: give every .* the same setting/,
  );
});
