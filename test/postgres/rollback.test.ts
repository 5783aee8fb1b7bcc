/**
 * A database that has lost acknowledged commits is refused by every process, once one of them has
 * noticed.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { DatabaseStore } from "../../store/database.ts";
import { increment, put, putAll } from "../proposals/store-harness.ts";
import { testSessions } from "../proposals/store-sessions.ts";
import { startPostgres, type TestPostgres } from "../support/postgres.ts";
import { snapshotFiles, sqlValue } from "../support/postgres-admin.ts";
import { startPostgresProxy } from "../support/postgres-proxy.ts";
import { startStandby } from "../support/postgres-standby.ts";
import { until } from "../support/wait.ts";
import {
  assertRefusedAtStart,
  assertRefusedBy,
  isNotReady,
  newReplica,
  openStore,
  refusals,
  retried,
  stopAfter,
  type Test,
  versionOf,
} from "./stores.ts";

/**
 * Keeps the present state.
 * @returns a function that loses all later commits, and returns the server that lacks them
 */
type KeepState = (t: Test, server: TestPostgres) => Promise<() => Promise<TestPostgres>>;

const restoredFiles: KeepState = async (_, server) => {
  const restore = await snapshotFiles(server);
  return () => restore().then(() => server);
};

const laggingStandby: KeepState = async (t, server) => {
  const standby = await stopAfter(t, startStandby(server));
  await standby.catchUp();
  standby.link.partition();
  return async () => {
    await server.kill();
    await standby.promote();
    return standby;
  };
};

const noticed = (store: DatabaseStore) =>
  until("the process notices the loss", () => refusals.rolledBack.test(store.whyUnusable()));

test("restored files are refused by a process that wrote or read what they lack, and then by every process", async (t) => {
  const server = await stopAfter(t, startPostgres());
  const written = newReplica(server.url).url;
  const read = newReplica(server.url).url;
  const writer = await openStore(t, written);
  const reader = await openStore(t, read);
  const restore = await snapshotFiles(server);
  await retried(() => writer.transact(increment("n")));
  const gone = await openStore(t, read);
  await gone.transact(increment("n"));
  await gone.close();
  assert.equal(await retried(() => versionOf(reader)), 1);

  await restore();
  await assertRefusedBy([writer, reader], refusals.rolledBack);
  await Promise.all([writer.close(), reader.close()]);
  await server.restart();
  for (const url of [written, read]) await assertRefusedAtStart(t, url, refusals.rolledBack);
});

// The setting `storage` makes the store accept the new timeline, so that only the lost batch can
// show the loss.
for (const [name, keepState] of Object.entries({
  "restored files lack": restoredFiles,
  "a promoted standby lacks": laggingStandby,
}))
  test(`counter overtaken: ${name} one batch, and another process has one in doubt`, async (t) => {
    const server = await stopAfter(t, startPostgres());
    const { url, schema } = newReplica(server.url, { failover: "storage" });
    const startProxy = () => stopAfter(t, startPostgresProxy(server.port));
    const knowingProxy = await startProxy();
    const unawareProxy = await startProxy();
    const knowing = await openStore(t, knowingProxy.through(url));
    const unaware = await openStore(t, unawareProxy.through(url));
    await knowing.transact(increment("n"));
    const loseCommits = await keepState(t, server);
    await retried(() => unaware.transact((tx) => tx.get("value", "m")));

    await retried(() => knowing.transact(increment("n")));
    const holding = unawareProxy.holdRequest(/commit_1/);
    const refused = assert.rejects(unaware.transact(putAll(put("m", "in doubt", 1))), isNotReady);
    await holding;
    for (const proxy of [knowingProxy, unawareProxy]) proxy.partition();
    const lacking = await loseCommits();
    for (const proxy of [knowingProxy, unawareProxy]) proxy.retarget(lacking.port);
    const counter = async () =>
      Number(await sqlValue(lacking.url, `SELECT counter FROM ${schema}.head`));

    unawareProxy.heal();
    await refused;
    assert.equal(await counter(), knowing.counter() - 1, "the batch in doubt is not sent again");
    for (let i = 0; i < 2; i++) await unaware.transact(increment("m"));
    assert.ok((await counter()) > knowing.counter());

    knowingProxy.heal();
    await noticed(knowing);
    await assert.rejects(unaware.transact(increment("m")), isNotReady);
    await assertRefusedBy([knowing, unaware], refusals.rolledBack);
    await assertRefusedAtStart(t, unawareProxy.through(url), refusals.rolledBack);
  });

test("a transaction that was queued before a failover does not hide the lost batch from the voters", async (t) => {
  const server = await stopAfter(t, startPostgres());
  const { url, schema } = newReplica(server.url, { failover: "storage" });
  const proxy = await stopAfter(t, startPostgresProxy(server.port));
  const survivor = await openStore(t, proxy.through(url));
  const voter = await openStore(t, url);
  for (const key of ["sent", "queued"]) await survivor.transact(increment(key));
  const loseCommits = await laggingStandby(t, server);

  const holding = proxy.holdRequest(/commit_1/);
  const sent = assert.rejects(survivor.transact(increment("sent")), isNotReady);
  await holding;
  const queued = assert.rejects(survivor.transact(increment("queued")), isNotReady);
  // Only the other voters know of this batch once its process has ended.
  await voter.transact(increment("vote"));
  await voter.close();
  proxy.partition();
  const promoted = await loseCommits();
  proxy.retarget(promoted.port);
  proxy.heal();

  await Promise.all([sent, queued]);
  assert.equal(
    Number(await sqlValue(promoted.url, `SELECT counter FROM ${schema}.head`)),
    voter.counter() - 1,
  );
});

testSessions(1, async (t, options) => {
  const server = await stopAfter(t, startPostgres());
  const { url } = newReplica(server.url);
  const proxy = await stopAfter(t, startPostgresProxy(server.port));
  const store = await openStore(t, proxy.through(url), options);
  const other = await openStore(t, url);
  // A call with a failed check writes nothing, and is repeated without that transaction. This
  // matches the Bind of the call that writes.
  const withholdResponses = () => void proxy.loseResponse(/^B(?!.*raced).*sent/s);
  return { store, other, withholdResponses, cut: proxy.cut };
});
