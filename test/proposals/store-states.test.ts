/** The state machines of store/README.md, "States". */
import assert from "node:assert/strict";
import { test } from "node:test";
import { advance } from "../../store/group-commit.ts";
import { createLifecycle } from "../../store/lifecycle.ts";
import { createMemoryDisk, openMemoryStore } from "../../store/memory.ts";
import { createConnection } from "../../store/redis/connection-state.ts";
import { noLog as log } from "../support/log.ts";
import { increment } from "./store-harness.ts";

const violation = { name: "InvariantViolation" };
const loading = new Error("LOADING Redis is loading the dataset in memory");
const counters = { counter: 2, found: 1 };

function connect() {
  const reports: boolean[] = [];
  const onStateChange = (isReachable: boolean) => reports.push(isReachable);
  return { connection: createConnection({ log, onStateChange }, () => 0), reports };
}

test("a connection has a session only after its own handshake has passed", () => {
  const { connection, reports } = connect();
  const first = connection.onReady();
  connection.onLoading(first, loading);
  assert.throws(() => connection.accept(first, []), violation);
  connection.onLoaded(first);
  connection.reject(counters);
  assert.match(connection.whyUnusable(), /holds less than it has acknowledged/);
  assert.throws(() => connection.accept(first, []), violation);
  connection.onDisconnected();
  const second = connection.onReady();
  connection.onLoading(first, loading);
  assert.throws(() => connection.accept(first, []), violation);
  assert.equal(connection.session(), null);
  connection.accept(second, []);
  assert.equal(connection.session(), second);
  assert.throws(() => connection.reject(counters), violation);
  assert.deepEqual(reports, [true]);
});

test("every event is legal in every state of a connection", () => {
  const finish = (verdict) => (connection) => {
    connection.onLoaded(1);
    if (connection.isCurrent(1) && connection.kind() === "checking") verdict(connection);
  };
  const events = [
    (connection) => connection.onReady(),
    (connection) => connection.onDisconnected(),
    (connection) => connection.onError(loading),
    (connection) => connection.onOutdated(),
    (connection) => connection.close(),
    (connection) => connection.onLoading(1, loading),
    finish((connection) => connection.accept(1, [])),
    finish((connection) => connection.reject(counters)),
  ];
  const reached = new Set();
  const explore = (path) => {
    const { connection, reports } = connect();
    let wasFinal = false;
    for (const event of path) {
      event(connection);
      const isFinal = ["outdated", "closed"].includes(connection.kind());
      assert.ok(isFinal || !wasFinal);
      wasFinal = isFinal;
    }
    reached.add(connection.kind());
    assert.ok(reports.every((isReachable, i) => isReachable === (i % 2 === 0)));
    if (connection.kind() !== "closed")
      assert.equal(reports.at(-1) ?? false, connection.session() !== null);
    if (path.length < 4) for (const event of events) explore([...path, event]);
  };
  explore([]);
  assert.equal(reached.size, 7);
});

test("an attempt is not acknowledged unsent, sent twice or given a second outcome", () => {
  for (const state of ["cached", "heldBack", "queued", "applied", "aborted", "failed"])
    assert.throws(() => advance({ state }, "applied"), violation);
  for (const state of ["sent", "applied", "aborted", "failed"])
    for (const next of ["queued", "sent"]) assert.throws(() => advance({ state }, next), violation);
});

test("an attempt that is held back is aborted with the one that it built on", async () => {
  const options = {
    disk: createMemoryDisk(),
    processId: "p",
    later: (_, run) => setImmediate(run),
  };
  const store = openMemoryStore(options);
  await store.transact(increment("a"));
  await openMemoryStore(options).transact(increment("a"));
  const results = await Promise.all([
    store.transact(increment("a")),
    store.transact(increment("a"), { mayWaitMs: 20 }),
  ]);
  assert.deepEqual(results.sort(), [2, 3]);
  // The first write, the attempt that lost the race, and two reruns.
  assert.equal(store.stats().transactions, 4);
});

test("a draining store refuses new transactions, and finishes the active ones", async () => {
  const store = openMemoryStore({ disk: createMemoryDisk(), processId: "p" });
  const active = store.transact(increment("a"));
  const closing = [store.close(), store.close()];
  assert.notEqual(store.session(), null);
  await assert.rejects(store.transact(increment("a")), /the store is closed/);
  assert.equal(await active, 0);
  await Promise.all([...closing, store.close()]);
  assert.equal(store.session(), null);
});

test("no transaction begins or ends in a closed store", async () => {
  const lifecycle = createLifecycle({ close: async () => {} });
  await lifecycle.close();
  assert.throws(lifecycle.begin, violation);
  assert.throws(lifecycle.end, violation);
});
