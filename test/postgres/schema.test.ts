/** The schema is created once, and a process uses only the one that it started on. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { increment } from "../proposals/store-harness.ts";
import { startPostgres, type TestPostgres } from "../support/postgres.ts";
import { sql, sqlValue } from "../support/postgres-admin.ts";
import { startPostgresProxy } from "../support/postgres-proxy.ts";
import { until } from "../support/wait.ts";
import {
  assertRefusedAtStart,
  assertRefusedBy,
  newReplica,
  openStore,
  refusals,
  stopAfter,
  versionOf,
} from "./stores.ts";

let server: TestPostgres;
before(async () => {
  server = await startPostgres();
});
after(() => server.stop());

test("two processes that create the schema at once share one", async (t) => {
  const { url } = newReplica(server.url);
  const proxy = await stopAfter(t, startPostgresProxy(server.port));
  const holding = proxy.holdRequest(/^.{6}COMMIT\0|^Q.{4}COMMIT\0/s);
  const first = openStore(t, proxy.through(url));
  const commit = await holding;
  const second = openStore(t, url);
  const waiting = () => sql(server.adminUrl, "SELECT FROM pg_locks WHERE NOT granted");
  await until("the second process waits for the first", async () => (await waiting()).length > 0);
  await commit.deliver();
  assert.equal(await (await first).transact(increment("n")), 0);
  assert.equal(await (await second).transact(increment("n")), 1);
});

test("a connection that is lost while the schema is created leaves nothing in the way", async (t) => {
  const proxy = await stopAfter(t, startPostgresProxy(server.port));
  const holding = proxy.holdRequest(/CREATE FUNCTION/);
  const opening = openStore(t, proxy.through(newReplica(server.url).url));
  (await holding).drop();
  assert.equal(await (await opening).transact(increment("n")), 0);
});

test("a schema of a newer version is refused and left unchanged", async (t) => {
  const { url, schema } = newReplica(server.url);
  await (await openStore(t, url)).close();
  await sql(server.url, `UPDATE ${schema}.head SET version = 2`);
  const contents = () =>
    sql(
      server.url,
      `SELECT head::text, (SELECT count(*) FROM ${schema}.processes) FROM ${schema}.head`,
    );
  const before = await contents();
  await assertRefusedAtStart(
    t,
    url,
    /has schema version 2.*knows only version 1: run the newer build/,
  );
  assert.deepEqual(await contents(), before);
});

test("a running process does not create a dropped schema again", async (t) => {
  const { url, schema } = newReplica(server.url);
  const store = await openStore(t, url);
  await store.transact(increment("n"));
  await sql(server.url, `DROP SCHEMA ${schema} CASCADE`);
  await assertRefusedBy([store], refusals.replaced);
  assert.equal(await sqlValue(server.url, "SELECT to_regnamespace($1)", [schema]), null);
});

test("idle processes do not use a new schema of the same name, although its counter is higher", async (t) => {
  const { url, schema } = newReplica(server.url);
  const writer = await openStore(t, url);
  const reader = await openStore(t, url);
  await writer.transact(increment("n"));
  await sql(server.url, `DROP SCHEMA ${schema} CASCADE`);
  const successor = await openStore(t, url);
  for (let i = 0; i < 3; i++) await successor.transact(increment("m"));
  await assert.rejects(writer.transact(increment("n")), { code: "notReady" });
  await assertRefusedBy([writer, reader], refusals.replaced);
  assert.deepEqual(
    [await versionOf(successor, "n"), await successor.transact(increment("m"))],
    [0, 3],
  );
});
