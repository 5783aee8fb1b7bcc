/**
 * What a large delete costs the readers of the change stream, in bytes that a real database sends.
 */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { redisPasswords } from "../../cli/dev/redis-files.ts";
import { FIRST_FORMAT } from "../../protocol/format.ts";
import { createRecentChanges } from "../../server/routes/watch/recent-changes.ts";
import { SETS } from "../../store/keys.ts";
import { openPostgresStore } from "../../store/postgres/store.ts";
import { queryRedis } from "../../store/redis/probe.ts";
import { openRedisStore } from "../../store/redis/store.ts";
import { id, put } from "../proposals/store-harness.ts";
import { noLog as log } from "../support/log.ts";
import { startPostgres } from "../support/postgres.ts";
import { deployed, startRedis } from "../support/redis.ts";
import { startTcpRelay } from "../support/tcp-relay.ts";
import { hangTimeoutMs, until } from "../support/wait.ts";
import { fakeApp, fakeDeps, fakeReplica } from "./fake-replica.ts";

const KEYS = 50;
const VALUE_BYTES = 100_000;

async function start(t: TestContext, database: string) {
  const isRedis = database === "Redis";
  const server = await (isRedis ? startRedis({ configuration: deployed }) : startPostgres());
  const urlOf = (user: keyof typeof redisPasswords) =>
    server.url.replace("redis://", `redis://${user}:${redisPasswords[user]}@`);
  const { host, port } = new URL(server.url);
  let sent = 0;
  const relay = await startTcpRelay(Number(port), { onResponse: ({ length }) => (sent += length) });
  const options = {
    url: urlOf("epoxy").replace(host, relay.address),
    processId: "p",
    log,
    commandTimeoutMs: hangTimeoutMs,
  };
  const store = await (isRedis ? openRedisStore : openPostgresStore)(options);
  t.after(() => store.close().then(relay.stop).then(server.stop));
  const deleteFolder = (folder: string) =>
    store.transact((tx) => {
      const writes = Array.from({ length: KEYS }, (_, i) => put(`${folder}/${i}`, null, 2));
      for (const write of writes) tx.put(write);
      const deleted = writes.map(() => ({ value: Buffer.alloc(VALUE_BYTES, folder), lease: null }));
      tx.append({ instance: id(1, 1), writes, details: { atMs: 7, deleted } });
    });
  /** The number of large deletes sent since the last call. PostgreSQL sends them in hexadecimal. */
  const loads = () => {
    const count = Math.round(sent / (KEYS * VALUE_BYTES * (isRedis ? 1 : 2)));
    sent = 0;
    return count;
  };
  const operator = (...commands: string[][]) =>
    queryRedis(urlOf("operator"), commands, hangTimeoutMs);
  return { store, relay, deleteFolder, loads, operator };
}

for (const database of ["Redis", "PostgreSQL"])
  test(`large deletes on ${database}`, async (t) => {
    const { store, deleteFolder, loads } = await start(t, database);
    for (const folder of "abc") await deleteFolder(folder);
    const replica = fakeReplica();
    const report = () => ({ ...replica.report(), format: FIRST_FORMAT.changeDetails });
    const given = { store, replica: { ...replica, report } };
    const { app } = fakeApp(given);
    const deps = fakeDeps(given);
    t.after(() => app.close());
    const get = async (url: string) => (await app.inject(url)).json();
    const search = async (url: string, cursor = "") => {
      const page = await get(url + cursor);
      return [
        ...(page.deletions ?? page.versions),
        ...(page.cursor == null ? [] : await search(url, `&cursor=${page.cursor}`)),
      ];
    };

    await t.test("an idle watch and a position load none", async () => {
      assert.deepEqual(await createRecentChanges(deps).after(await store.lastChange()), []);
      assert.deepEqual([(await store.summary()).position, loads()], ["0-3", 0]);
    });
    await t.test("a watch that lags loads one at a time", async () => {
      assert.deepEqual([(await createRecentChanges(deps).after("0-0")).length, loads()], [1, 1]);
    });
    await t.test("32 concurrent searches for other keys load each once", async () => {
      const found = await Promise.all(
        Array.from({ length: 32 }, () => search("/v1/deletions?prefix=other/")),
      );
      assert.deepEqual([found.flat(), loads()], [[], 3]);
    });
    await t.test("later requests that need no value load none", async () => {
      assert.equal((await get("/v1/deletions?key=other")).oldestMs, 7);
      for (const query of ["key=other", "key=b/0&version=9"])
        assert.deepEqual(await search(`/v1/history?${query}`), []);
      assert.equal((await get("/console/key?key=b/0")).versions[0].version, 2);
      assert.equal(loads(), 0);
    });
    await t.test(
      "a search for a deleted key loads only its change, and later pages and other readers share it",
      async () => {
        const value = "b".repeat(VALUE_BYTES);
        assert.deepEqual([(await search("/v1/deletions?key=b/0"))[0].value, loads()], [value, 1]);
        const { cursor } = (await search("/v1/history?key=b/0"))[0];
        assert.deepEqual(
          [(await get(`/v1/history?key=b/0&version=1&cursor=${cursor}`)).earlier.value, loads()],
          [value, 0],
        );
        assert.deepEqual([(await search("/v1/deletions?prefix=c/")).length, loads()], [KEYS, 1]);
        const page = { limit: 1, bytesMax: 1, needsValues: () => true };
        await Promise.all(
          Array.from({ length: 32 }, () => (store.scans ?? store).changesBackFrom("0-2", page)),
        );
        assert.equal(loads(), 1);
      },
    );
  });

test("Redis finds the position after an older build has appended, and then stores it", async (t) => {
  const { store, deleteFolder, loads, operator } = await start(t, "Redis");
  const storedPosition = async () => String(await operator(["GET", SETS.lastChange]));
  for (const folder of "ab") await deleteFolder(folder);
  assert.equal(await storedPosition(), "0-2");
  for (const command of [
    ["DEL", SETS.lastChange],
    ["SET", SETS.lastChange, "0-1"],
  ]) {
    await operator(command, ["CONFIG", "SET", "maxmemory", "1"]);
    assert.equal(await store.lastChange(), "0-2", "while memory is full");
    await operator(["CONFIG", "SET", "maxmemory", "0"]);
    assert.deepEqual(
      [await store.lastChange(), await storedPosition(), loads()],
      ["0-2", "0-2", 0],
    );
  }
  assert.deepEqual(await operator(["ACL", "LOG"]), [[]]);
});

test("a position that is reused after a reconnect has the keys of its new change", async (t) => {
  const { store, relay, deleteFolder, operator } = await start(t, "Redis");
  await deleteFolder("a");
  assert.equal((await store.oldestChange()).writes[0].id, "a/0");
  await operator(["DEL", SETS.changes, SETS.changesKept]);
  await deleteFolder("b");
  relay.cut();
  await until("the store reconnects", () => store.lastChange().then(Boolean, () => false));
  assert.equal((await store.oldestChange()).writes[0].id, "b/0");
});

test("the stream follows a lowered maxmemory, so that the next change frees a Redis that it has filled", async (t) => {
  const { store, operator } = await start(t, "Redis");
  const rewrite = () =>
    store.transact((tx) =>
      tx.append({ instance: id(1, 1), writes: [put("a", "x".repeat(VALUE_BYTES), 1)] }),
    );
  for (let i = 0; i < 120; i++) await rewrite();
  await operator(["CONFIG", "SET", "maxmemory", "10000000"]);
  assert.match(await store.checkCapacity(), /at its maxmemory/);
  await rewrite();
  assert.ok((await store.usage()).changesBytes <= 5_000_000);
  assert.equal(await store.checkCapacity(), null);
  await store.transact((tx) => tx.append(null));
  assert.deepEqual([(await store.usage()).changesBytes, await operator(["ACL", "LOG"])], [0, [[]]]);
});
