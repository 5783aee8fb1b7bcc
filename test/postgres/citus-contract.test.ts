/** The store contract on a coordinator with two data nodes. */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { storeContract } from "../proposals/store-contract.ts";
import { put, putAll } from "../proposals/store-harness.ts";
import { postgresHarness } from "../proposals/store-postgres-harness.ts";
import { noCitus, startCitus, type TestCitus } from "../support/citus.ts";
import { connectTo, sql, withParameters } from "../support/postgres-admin.ts";
import { startPostgresProxy } from "../support/postgres-proxy.ts";
import { until } from "../support/wait.ts";
import {
  diagnosedProblems,
  newReplica,
  notReady,
  openStore,
  stopAfter,
  versionOf,
  watch,
} from "./stores.ts";

describe("Citus", { skip: noCitus }, () => {
  let citus: TestCitus;
  before(async () => {
    citus = await startCitus({ settings: { "citus.shard_count": 8 } });
  });
  after(() => citus.stop());

  test("two processes of an ordinary role create the schema at once, and its keys are on both data nodes", async (t) => {
    const { url, schema } = newReplica(citus.url);
    const [store] = await Promise.all([openStore(t, url), openStore(t, url)]);
    await store.transact(putAll(...Array.from({ length: 100 }, (_, i) => put(`key ${i}`, "v", 1))));
    const rowsByNode = `SELECT nodeport, sum(result::int)::int FROM run_command_on_placements($1, 'SELECT count(*) FROM %s') GROUP BY nodeport`;
    const rows = new Map(
      (await sql(citus.url, rowsByNode, [`${schema}.data`])) as [number, number][],
    );
    const [first = 0, second = 0] = citus.dataNodes.map(({ port }) => rows.get(port));
    assert.ok(first > 0 && second > 0 && first + second === 100, `${first} and ${second} rows`);
    assert.deepEqual(await diagnosedProblems(url), []);
  });

  test("a commit during a read of the change stream is not reported as a gap", async (t) => {
    const { url, schema } = newReplica(citus.url);
    const store = await openStore(t, url);
    const other = await connectTo(citus.url);
    t.after(() => other.end());
    // The lock stops the read between the changes and the head.
    await other.query(`BEGIN; LOCK TABLE ${schema}.head`);
    const reading = store.changes("", 9);
    const waiters =
      "SELECT FROM pg_locks WHERE relation = $1::regclass AND NOT granted AND mode = 'AccessShareLock'";
    await until(
      "the read waits",
      async () => (await other.query(waiters, [`${schema}.head`])).rows.length > 0,
    );
    await other.query(
      `INSERT INTO ${schema}.changes VALUES (1, 0, ''); UPDATE ${schema}.head SET newest = 1; COMMIT`,
    );
    assert.deepEqual(await reading, { changes: [] });
  });

  test("bytea_output may be escape, but standard_conforming_strings may not be off", async (t) => {
    const { url } = newReplica(citus.url);
    const store = await openStore(t, withParameters(url, { options: "-c bytea_output=escape" }));
    const unsafe = await openStore(
      t,
      withParameters(url, { options: "-c standard_conforming_strings=off" }),
    );
    await assert.rejects(
      unsafe.transact(putAll(put("a", "v", 1))),
      notReady(/could corrupt.*: set standard_conforming_strings = on/),
    );
    const key = "\0\\x41\\\\101'\xff";
    await store.transact(putAll(put(key, "v", 1)));
    assert.deepEqual(
      [await store.recordIds("value", { after: null, limit: 9 }), await versionOf(store, key)],
      [[key], 1],
    );
  });

  test("a process sends no read while it holds the gate for a batch of several calls, since its timeout would end the session", async (t) => {
    const { url } = newReplica(citus.url);
    const proxy = await stopAfter(t, startPostgresProxy(Number(new URL(url).port)));
    const other = await openStore(t, url);
    const store = await openStore(t, proxy.through(url), { callBytesMax: 1 });
    const keys = ["a", "b", "c", "d"];
    const commit = proxy.holdRequest(/COMMIT/);
    const write = store.transact(putAll(...keys.map((key) => put(key, "v", 1))));
    const held = await commit;
    const request = watch(proxy.holdRequest(/records_1/));
    const read = store.read("value", keys);
    // This round trip gives the read time to reach the proxy.
    await other.digest();
    assert.equal(request.isSettled, false);
    await held.deliver();
    await (await request.promise).deliver();
    await write;
    assert.deepEqual(
      (await read).map((state) => state?.version),
      [1, 1, 1, 1],
    );
  });

  storeContract("postgres store on Citus", async () => postgresHarness(citus.url));
});
