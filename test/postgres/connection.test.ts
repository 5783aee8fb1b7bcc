/**
 * A batch is applied at most once and in order, and its response is true, whatever happens to the
 * connection or the server.
 */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { StoreInDoubt, type Transaction } from "../../proposals/ports.ts";
import type { DatabaseStore, DatabaseStoreOptions } from "../../store/database.ts";
import { increment, put, putAll } from "../proposals/store-harness.ts";
import { startPostgres, type TestPostgres } from "../support/postgres.ts";
import { connectTo, withParameters } from "../support/postgres-admin.ts";
import { startPostgresProxy } from "../support/postgres-proxy.ts";
import { until } from "../support/wait.ts";
import { startLoad } from "./load.ts";
import {
  isNotReady,
  newReplica,
  notReady,
  openStore,
  retried,
  stopAfter,
  type Test,
  versionOf,
} from "./stores.ts";

let server: TestPostgres;
before(async () => {
  server = await startPostgres();
});
after(() => server.stop());

/** `store` connects through the proxy, and `other` directly. */
async function setUp(t: Test, options: Partial<DatabaseStoreOptions> = {}) {
  const { url } = newReplica(server.url);
  const proxy = await stopAfter(t, startPostgresProxy(server.port));
  const other = await openStore(t, url);
  return { url, proxy, other, store: await openStore(t, proxy.through(url), options) };
}

test("a batch whose response is lost is applied once, and acknowledged by the next session", async (t) => {
  const states: boolean[] = [];
  const { proxy, store, other } = await setUp(t, {
    onStateChange: (isReachable) => states.push(isReachable),
  });
  await store.transact(increment("n"));
  const lost = proxy.loseResponse(/commit_1/);
  const writes = [1, 2, 3].map(() => store.transact(increment("n")));
  await lost;
  assert.equal(await other.transact(increment("n")), 4);
  proxy.cut();
  assert.deepEqual(await Promise.all(writes), [1, 2, 3]);
  assert.equal(await versionOf(store), 5);
  assert.deepEqual(states, [true, false, true]);
});

test("the stored outcome tells which transactions of the batch lost their race", async (t) => {
  const { proxy, store, other } = await setUp(t);
  await Promise.all(["n", "m"].map((key) => store.transact(increment(key))));
  await other.transact(increment("n"));
  // The first call finds the outdated tag, and the second applies the rest.
  const first = proxy.holdRequest(/commit_1/);
  const writes = ["n", "m"].map((key) => retried(() => store.transact(increment(key))));
  const held = await first;
  const lost = proxy.loseResponse(/commit_1/);
  await held.deliver();
  await lost;
  assert.deepEqual([await versionOf(other, "n"), await versionOf(other, "m")], [2, 2]);
  proxy.cut();
  assert.deepEqual(await Promise.all(writes), [2, 1]);
  assert.deepEqual([await versionOf(other, "n"), await versionOf(other, "m")], [3, 2]);
});

test("without a new session a batch ends in doubt, requests are refused at once, and service resumes with the connection", async (t) => {
  const { proxy, store, other } = await setUp(t, { resendMs: 0 });
  await store.transact(increment("n"));
  const lost = proxy.loseResponse(/commit_1/);
  const inDoubt = assert.rejects(store.transact(increment("n")), StoreInDoubt);
  await lost;
  proxy.partition();
  await inDoubt;
  await assert.rejects(store.transact(increment("n")), isNotReady);
  await assert.rejects(versionOf(store), notReady(/PostgreSQL cannot be reached/));
  assert.equal(await versionOf(other), 2);
  proxy.heal();
  assert.equal(await retried(() => store.transact(increment("n"))), 2);
});

test("a commit that arrives after its connection was replaced is fenced, although its checks hold", async (t) => {
  const { proxy, store, other } = await setUp(t);
  const holding = proxy.holdRequest(/commit_1/);
  const refused = assert.rejects(store.transact(putAll(put("n", "late", 7))), isNotReady);
  const late = await holding;
  proxy.cut();
  await refused;
  await late.deliver();
  assert.equal(await versionOf(other), 0);
});

test("a commit that arrives after later batches is fenced, although they have made its checks hold again", async (t) => {
  const { proxy, store, other } = await setUp(t);
  const holding = proxy.holdRequest(/commit_1/);
  const refused = assert.rejects(store.transact(increment("n")), isNotReady);
  const late = await holding;
  proxy.cut();
  await refused;
  await store.transact(increment("n"));
  await store.transact(putAll({ kind: "value", id: "n", record: null }));
  await late.deliver();
  assert.deepEqual([await versionOf(other), await other.digest()], [0, 0n]);
  assert.equal(await store.transact(increment("n")), 0);
});

test("a commit that arrives just before the fence is acknowledged", async (t) => {
  const { proxy, store, other } = await setUp(t);
  const holding = proxy.holdRequest(/commit_1/);
  const write = store.transact(increment("n"));
  const late = await holding;
  const fencing = proxy.holdRequest(/attach_1/);
  proxy.cut();
  const fence = await fencing;
  await late.deliver();
  await fence.deliver();
  assert.equal(await write, 0);
  assert.equal(await versionOf(other), 1);
});

test("a fence that arrives late does not end the session after it", async (t) => {
  const states: boolean[] = [];
  const { proxy, store } = await setUp(t, {
    onStateChange: (isReachable) => states.push(isReachable),
  });
  const fencing = proxy.holdRequest(/attach_1/);
  proxy.cut();
  const late = await fencing;
  proxy.cut();
  await until("the store has reconnected", () => store.reachable());
  await late.deliver();
  assert.equal(await store.transact(increment("n")), 0);
  assert.deepEqual(states, [true, false, true]);
});

test("20 cuts under the load of two processes: every write is applied once or refused", async (t) => {
  const { url, proxy, store, other } = await setUp(t);
  const load = startLoad(t, [store, await openStore(t, proxy.through(url))]);
  for (let cut = 0; cut < 20; cut++) {
    await load.progress();
    if (cut % 2 === 0) await proxy.loseResponse(/commit_1/);
    proxy.cut();
  }
  await load.progress();
  assert.equal(await load.stop(), 0);
  await load.verify(other);
});

test("kill -9 of the server under load loses no acknowledged write, and repeats none", async (t) => {
  const { url } = newReplica(server.url);
  const stores = [await openStore(t, url), await openStore(t, url)];
  const load = startLoad(t, stores);
  for (let crash = 0; crash < 3; crash++) {
    await load.progress();
    await server.restart();
  }
  await load.progress();
  assert.equal(await load.stop(), 0);
  const restarted = await openStore(t, url);
  assert.equal(restarted.counter(), Math.max(...stores.map((store) => store.counter())));
  await load.verify(restarted);
});

const KEYS = ["a", "b", "c"];
const incrementAll = (tx: Transaction) => KEYS.map((key) => increment(key)(tx));
const versionsAt = (store: DatabaseStore) => Promise.all(KEYS.map((key) => versionOf(store, key)));

test("a batch of several calls is applied whole or not at all, and once", async (t) => {
  const { proxy, store, other } = await setUp(t, { callBytesMax: 1 });
  const commit = proxy.holdRequest(/COMMIT/);
  const refused = assert.rejects(store.transact(incrementAll), isNotReady);
  const held = await commit;
  assert.deepEqual(await versionsAt(other), [0, 0, 0]);
  held.drop();
  await refused;
  assert.deepEqual(await versionsAt(other), [0, 0, 0]);

  const lost = proxy.loseResponse(/COMMIT/);
  const write = store.transact(incrementAll);
  await lost;
  proxy.cut();
  assert.deepEqual(await write, [0, 0, 0]);
  assert.deepEqual(
    [await versionsAt(other), store.counter(), (await other.summary()).records],
    [[1, 1, 1], 1, 3],
  );
});

test("a statement_timeout that cancels a write is named as the cause", async (t) => {
  const { url, schema } = newReplica(server.url);
  await openStore(t, url);
  const blocker = await connectTo(server.url);
  t.after(() => blocker.end());
  await blocker.query(`BEGIN; LOCK TABLE ${schema}.head IN EXCLUSIVE MODE`);
  const limited = withParameters(url, { options: "-c statement_timeout=50" });
  await assert.rejects(
    openStore(t, limited, { connectMs: 0 }),
    notReady(/cancels statements.*: set statement_timeout = 0/),
  );
});
