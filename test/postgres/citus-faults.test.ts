/**
 * The hazards that Citus adds: it has no snapshot across its nodes, and each node can fail or lose
 * commits alone.
 */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import type { DatabaseStore } from "../../store/database.ts";
import { dialectOf, lockGate, nodeIsInStep } from "../../store/postgres/dialect.ts";
import { increment, put, putAll } from "../proposals/store-harness.ts";
import { noCitus, startCitus } from "../support/citus.ts";
import type { TestPostgres } from "../support/postgres.ts";
import { alterSystem, snapshotFiles, sql, sqlValue } from "../support/postgres-admin.ts";
import { type PostgresProxy, startPostgresProxy } from "../support/postgres-proxy.ts";
import { startStandby } from "../support/postgres-standby.ts";
import { until } from "../support/wait.ts";
import { startLoad } from "./load.ts";
import { acceptTimeline } from "./replicas.ts";
import {
  assertOnly,
  assertRefusedAtStart,
  assertRefusedBy,
  diagnosedProblems,
  isNotReady,
  isUnacknowledged,
  newReplica,
  notReady,
  openStore,
  refusals,
  retried,
  stopAfter,
  type Test,
  watch,
} from "./stores.ts";

const keys = Array.from({ length: 32 }, (_, i) => `key ${i}`);
const writeAll = (store: DatabaseStore, version: number) =>
  store.transact(putAll(...keys.map((key) => put(key, "v", version))));
/** The distinct versions of all keys, read by one request. */
const versions = async (store: DatabaseStore) =>
  [...new Set((await store.read("value", keys)).map((state) => state?.version))].sort();

/**
 * A cluster with a proxy in front of each data node. Citus does not recover transactions by itself,
 * so the store has to.
 */
async function setUp(t: Test) {
  const proxies = new Map<TestPostgres, PostgresProxy>();
  const portOf = async (node: TestPostgres) => {
    const proxy = await stopAfter(t, startPostgresProxy(node.port));
    proxies.set(node, proxy);
    return proxy.port;
  };
  const citus = await stopAfter(
    t,
    startCitus({ portOf, settings: { "citus.recover_2pc_interval": -1, "citus.shard_count": 8 } }),
  );
  return { ...citus, proxyOf: (node: TestPostgres) => proxies.get(node) as PostgresProxy };
}
type Cluster = Awaited<ReturnType<typeof setUp>>;

/**
 * Writes version 2 of all keys, and loses the COMMIT PREPARED for the second data node. The writer
 * is paused before it recovers that.
 */
async function tearCommit(t: Test, { coordinator, dataNodes, proxyOf }: Cluster, url: string) {
  const writerProxy = await stopAfter(t, startPostgresProxy(coordinator.port));
  const writer = await openStore(t, writerProxy.through(url));
  await writeAll(writer, 1);
  const committing = proxyOf(dataNodes[1]).holdRequest(/COMMIT PREPARED/);
  const recovering = writerProxy.holdRequest(/SELECT recover_prepared_transactions/);
  const write = watch(writeAll(writer, 2));
  (await committing).drop();
  await Promise.race([recovering, write.promise]);
  assert.equal(
    write.isSettled,
    false,
    "a commit that Citus completed with a warning was acknowledged",
  );
  const prepared = dataNodes.map(
    async ({ adminUrl }) => (await sql(adminUrl, "SELECT FROM pg_prepared_xacts")).length > 0,
  );
  assert.deepEqual(await Promise.all(prepared), [false, true]);
  return { write, recovery: await recovering };
}

/** Replaces the functions of the schema by copies that neither lock nor read the gate. */
async function removeGate({ url }: Cluster, schema: string): Promise<void> {
  const dialect = dialectOf("citus", schema);
  const definitions = await sql(
    url,
    "SELECT pg_get_functiondef(oid) FROM pg_proc WHERE pronamespace = to_regnamespace($1)",
    [schema],
  );
  const copies = definitions.map(([text]) =>
    `${text}`
      .replaceAll(lockGate(dialect, "SHARE"), "NULL;")
      .replaceAll(lockGate(dialect, "EXCLUSIVE"), "NULL;")
      .replaceAll(nodeIsInStep(dialect), ""),
  );
  await sql(url, ["SET citus.enable_ddl_propagation = off", ...copies].join(";"));
}

describe("Citus: a commit that one data node has not completed", { skip: noCitus }, () => {
  test("a reader waits, and then sees all of it", async (t) => {
    const cluster = await setUp(t);
    const { url } = newReplica(cluster.url);
    const reader = await openStore(t, url);
    const { write, recovery } = await tearCommit(t, cluster, url);
    const read = watch(retried(() => versions(reader)));
    const waiting = () =>
      sql(cluster.dataNodes[1].adminUrl, "SELECT FROM pg_locks WHERE NOT granted");
    await until(
      "the reader waits at the gate",
      async () => read.isSettled || (await waiting()).length > 0,
    );
    await recovery.deliver();
    assert.deepEqual(await read.promise, [2]);
    await write.promise;
  });

  test("without the gate, the same reader sees a part of it", async (t) => {
    const cluster = await setUp(t);
    const { url, schema } = newReplica(cluster.url);
    const reader = await openStore(t, url);
    await removeGate(cluster, schema);
    const { write, recovery } = await tearCommit(t, cluster, url);
    const seen = await versions(reader);
    await recovery.deliver();
    await write.promise;
    assert.deepEqual(seen, [1, 2]);
  });
});

describe("Citus: a node that lost commits", { skip: noCitus }, () => {
  for (const at of [0, 1] as const)
    test(`data node ${at + 1} in an older state is refused for writes, reads, reads of absent keys and lists`, async (t) => {
      const cluster = await setUp(t);
      const node = cluster.dataNodes[at];
      // Without cached connections, no request fails merely because the node has restarted.
      const { url, schema } = newReplica(cluster.url, {
        options: "-c citus.max_cached_conns_per_worker=0",
      });
      const open = () => openStore(t, url, { resendMs: 0 });
      const writer = await open();
      const reader = await open();
      const absentReader = await open();
      const lister = await open();
      const manyReader = await open();
      const [old, added] = await keysOn(cluster, schema, node);
      await writer.transact(increment(old));
      const restore = await snapshotFiles(node);
      await Promise.all([old, added].map((key) => writer.transact(increment(key))));
      const counter = writer.counter();
      await restore();

      await assert.rejects(reader.read("value", [old]), notReady(refusals.nodeOutOfStep));
      await assert.rejects(absentReader.read("value", [added]), notReady(refusals.nodeOutOfStep));
      // Citus plans a query of several shards in another way.
      await assert.rejects(versions(manyReader), notReady(refusals.nodeOutOfStep));
      await assert.rejects(
        lister.stateNames({ prefix: "", after: null, limit: 10 }),
        notReady(refusals.nodeOutOfStep),
      );
      // This key is on the other node.
      const [elsewhere] = await keysOn(cluster, schema, cluster.dataNodes[1 - at] as TestPostgres);
      await assert.rejects(writer.transact(increment(elsewhere)), isUnacknowledged);
      assert.equal(
        Number(await sqlValue(cluster.url, `SELECT counter FROM ${schema}.head`)),
        counter,
      );
      await assertRefusedBy([writer, reader, absentReader, lister], refusals.nodeOutOfStep);
      await assertRefusedAtStart(t, url, refusals.nodeOutOfStep);
    });

  test("a coordinator in an older state is refused, even if no running process knows of the loss", async (t) => {
    const cluster = await setUp(t);
    const store = await openStore(t, cluster.url);
    const restore = await snapshotFiles(cluster.coordinator);
    await retried(() => writeAll(store, 1));
    await store.close();
    await restore();
    await assertRefusedAtStart(t, cluster.url, refusals.nodeOutOfStep);
  });
});

/** Two keys whose shards are on the node. */
async function keysOn(
  { url, proxyOf }: Cluster,
  schema: string,
  node: TestPostgres,
): Promise<[string, string]> {
  const found = await sql(
    url,
    `SELECT key FROM unnest($1::text[]) AS key JOIN pg_dist_shard_placement
       ON shardid = get_shard_id_for_distribution_column($2, convert_to('k' || key, 'UTF8')) WHERE nodeport = $3 LIMIT 2`,
    [keys, `${schema}.data`, proxyOf(node).port],
  );
  assert.equal(found.length, 2);
  return found.flat() as [string, string];
}

describe("Citus: the checks cover the data nodes", { skip: noCitus }, () => {
  test("an unsafe setting is reported with its node, and refuses commits until it is corrected", async (t) => {
    const { url, dataNodes, proxyOf } = await setUp(t);
    const running = await openStore(t, url);
    for (const [node, name] of [
      [dataNodes[0], "fsync"],
      [dataNodes[1], "synchronous_commit"],
    ] as const) {
      const problem = new RegExp(
        `The Citus data node 127.0.0.1:${proxyOf(node).port} has ${name} off.*: set ${name} = on`,
      );
      await alterSystem(node, name, "off");
      for (const problems of [await running.checkDurability(), await diagnosedProblems(url)])
        assertOnly(problems, problem);
      for (const store of [running, await openStore(t, url)])
        await assert.rejects(writeAll(store, 1), notReady(problem));
      await alterSystem(node, name, "on");
      await writeAll(running, 2);
    }
    assert.deepEqual(await versions(running), [2]);
  });

  test("a promoted data node is accepted only with a failover setting, or by accept-timeline", async (t) => {
    const { url, dataNodes, settings, proxyOf } = await setUp(t);
    const unset = newReplica(url).url;
    const storage = newReplica(url, { failover: "storage" }).url;
    const refusing = await openStore(t, unset);
    const trusting = await openStore(t, storage);
    const standby = await stopAfter(t, startStandby(dataNodes[0], settings));
    for (const store of [refusing, trusting]) await writeAll(store, 1);
    await standby.catchUp();
    await dataNodes[0].kill();
    await standby.promote();
    proxyOf(dataNodes[0]).retarget(standby.port);

    await assert.rejects(refusing.checkDurability(), isNotReady);
    await assertRefusedBy([refusing], refusals.promoted);
    await assertRefusedAtStart(t, unset, refusals.promoted);
    assert.deepEqual(await retried(() => trusting.checkDurability()), []);
    assert.deepEqual(await versions(trusting), [1]);
    await writeAll(trusting, 2);

    assert.match(
      (await acceptTimeline(unset)).stdout,
      /^Accepted timeline 2 in place of 1 on the Citus data node of group 1\./,
    );
    assert.deepEqual(await retried(() => versions(refusing)), [1]);
  });
});

test("Citus: kill -9 of each node under load loses no acknowledged write, and tears none", {
  skip: noCitus,
}, async (t) => {
  const { url, coordinator, dataNodes, proxyOf } = await setUp(t);
  // If a node comes back just after a handshake has recovered transactions, the gate stays locked
  // until the timeout starts another one.
  const open = () => openStore(t, url, { commandTimeoutMs: 15_000 });
  const load = startLoad(t, [await open(), await open()]);
  for (const node of [...dataNodes, coordinator]) {
    await load.progress();
    await node.restart();
    // The same again between the two phases of a commit: before the coordinator's decision, and
    // after it.
    for (const phase of [/PREPARE TRANSACTION/, /COMMIT PREPARED/]) {
      await load.progress();
      const request = await proxyOf(dataNodes[0]).holdRequest(phase);
      await node.kill();
      await request.deliver();
      await node.restart();
    }
  }
  await load.progress();
  assert.equal(await load.stop(), 0);
  await load.verify(await openStore(t, url));
});
