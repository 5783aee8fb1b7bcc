/** Finding and restoring deleted keys through the real routes (spec/KEYS.md, "Deleted values"). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { findDeleted, undeletePage } from "../../admin/bulk/undelete.ts";
import { toWire } from "../../epoxy-client/src/core/bytes.ts";
import { encodeConsulValue } from "../../lib/input/consul-value.ts";
import { virtualClient } from "../support/clients.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { until } from "../support/virtual-cluster.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

async function serve(t, options = {}) {
  const requests = [];
  const record = (app) =>
    app.addHook("onRequest", async ({ url }) => void requests.push(url.split("?")[0]));
  const { cluster, urlOf, servers } = await virtualDatacenters(t, {}, record, options);
  const [client, other] = [1, 2].map((datacenter) =>
    virtualClient(t, { endpoints: [urlOf(datacenter)] }),
  );
  const pages = async (name, more = {}, bytesMax = undefined) => {
    const all = [];
    for await (const page of findDeleted(
      client,
      { name, isPrefix: true, read: "linearizable", ...more },
      bytesMax,
    ))
      all.push(page);
    return all;
  };
  const find = async (name, more = {}) => (await pages(name, more)).flatMap(({ keys }) => keys);
  const drop = async (key, value, options = {}) => {
    await other.put(key, value, options);
    await other.delete(key);
  };
  const searches = () => requests.splice(0).filter((path) => path === "/v1/deletions").length;
  return { cluster, servers, client, other, pages, find, drop, searches };
}
const brief = (keys) => keys.map(({ key, value, obstacle }) => [key, value, obstacle]);
const setAll = (client, keys, value) =>
  client.propose(keys.map((key) => ({ kind: "set", key, value })));

/** Drops the changes that datacenter 1 has, as its limits do. */
function trim(cluster) {
  const { disk } = cluster.datacenter(1);
  disk.trimmed += disk.changes.splice(0).length;
}

test("another datacenter restores the last value of each deleted key, and of no other key", async (t) => {
  const { client, other, find, drop } = await serve(t);
  const binary = { base64: "/wA=" };
  await drop("a/twice", "older");
  await drop("a/twice", "newer");
  await drop("a/empty", "");
  await drop("a/again", "deleted");
  await other.put("a/again", "written since");
  await drop("b", "outside");
  const inOneChange = [
    { kind: "set", key: "a/txn", value: binary },
    { kind: "delete", key: "a/txn" },
  ];
  await other.txn({ checks: [], commands: inOneChange });
  const keys = await find("a/");
  assert.deepEqual(brief(keys), [
    ["a/txn", binary, null],
    ["a/empty", "", null],
    ["a/twice", "newer", null],
  ]);
  assert.deepEqual(brief(await find("a/t", { isPrefix: false })), []);
  assert.deepEqual(brief(await find("a/twice", { isPrefix: false })), [["a/twice", "newer", null]]);
  assert.deepEqual(await undeletePage(client, keys), []);
  const { entries } = await other.list({ read: "linearizable" });
  assert.deepEqual(Object.fromEntries(entries.map(({ key, value }) => [key, value])), {
    "a/again": "written since",
    "a/empty": "",
    "a/twice": "newer",
    "a/txn": binary,
  });
  assert.deepEqual(await find("a/"), []);
});

test("an undelete replaces no newer write, and does not undo a newer delete", async (t) => {
  const { client, other, find, drop } = await serve(t);
  const large = ["1", "2", "3", "4", "5"];
  for (const key of [...large, "deleted", "kept"]) await drop(key, "old");
  const keys = await find("");
  // Their current values exceed the limit of one proposal's results.
  for (const key of large) await other.put(key, "x".repeat(2 ** 20));
  await drop("deleted", "newer");
  const left = await undeletePage(client, keys);
  assert.deepEqual(
    left.map(({ key, obstacle }) => `${key} ${obstacle}`).sort(),
    [...large, "deleted"].map((key) => `${key} changed`),
  );
  assert.deepEqual(
    [
      (await other.get("1")).value.length,
      await other.get("deleted"),
      (await other.get("kept")).value,
    ],
    [2 ** 20, null, "old"],
  );
});

test("keys that had a lease or a lock are named and not restored, whether or not a client watches for previous values", async (t) => {
  const { cluster, client, other, find, drop } = await serve(t, { omitPreviousValues: true });
  const consul = (session) =>
    toWire(encodeConsulValue({ value: Buffer.from("v"), flags: 7n, lockIndex: 1, session }));
  for (const prefix of ["unwatched/", "watched/"]) {
    await other.put(`${prefix}expired`, "v", { ttlMs: 2_000 });
    await until(
      "the key has expired",
      async () => (await client.get(`${prefix}expired`)) === null,
      60_000,
    );
    await other.lock(`${prefix}semaphore`, { limit: 2 }, async () => {});
    await drop(`${prefix}held`, consul("11111111-2222-3333-4444-555555555555"));
    await drop(`${prefix}released`, consul(null));
    const left = await undeletePage(client, await find(prefix));
    assert.deepEqual(
      left
        .map(({ key, obstacle }) => `${key.slice(prefix.length).replace(/\d+$/, "")} ${obstacle}`)
        .sort(),
      ["expired lease", "held lock", "semaphore lock", "semaphore/.lock/slot/ lock"],
    );
    assert.deepEqual(
      (await other.list({ prefix, read: "linearizable" })).entries.map(({ value }) => value),
      [consul(null)],
    );
    await cluster.replica(1).keepPrevious();
  }
});

test("deleted values share the budget of a change one by one, and the others are unknown", async (t) => {
  const { other, find } = await serve(t, { limits: { encodedBytesMax: 256 * 1024 } });
  const keys = Array.from({ length: 30 }, (_, i) => `blob/${i}`);
  for (const key of keys) await other.put(key, "x".repeat(10_000));
  await setAll(other, keys, null);
  const found = await find("blob/");
  assert.deepEqual(
    [null, "unknown"].map((wanted) => found.filter(({ obstacle }) => obstacle === wanted).length),
    [25, 5],
  );
  assert.ok(found.every(({ atMs }) => atMs !== null));
});

test("a time selects by the datacenter's clock, and keys from before the oldest change are named last", async (t) => {
  const { cluster, client, pages, find, drop } = await serve(t);
  await drop("trimmed", "v");
  await client.get("trimmed");
  trim(cluster);
  const trimmedMs = virtualClock.wallMs();
  await drop("early", "v");
  await client.get("early");
  await virtualClock.sleep(60_000);
  await drop("late", "v");
  const names = async (sinceMs) =>
    (await find("", { sinceMs })).map(({ key, obstacle }) => `${key} ${obstacle}`);
  assert.deepEqual(await names(virtualClock.wallMs() - 30_000), ["late null"]);
  assert.deepEqual(await names(trimmedMs - 1_000), ["late null", "early null", "trimmed unknown"]);
  const { reachMs } = (await pages("")).at(-1);
  assert.ok(
    reachMs >= Math.floor(trimmedMs) && reachMs < trimmedMs + 1_000,
    `${reachMs - trimmedMs} ms after the trim`,
  );
});

test("a folder takes one search, which ends at its oldest deletion and still says how far the stream reaches", async (t) => {
  const { client, other, pages, searches } = await serve(t, {
    limits: { pageBytesMax: 128 * 1024 },
  });
  const beforeMs = virtualClock.wallMs();
  for (let i = 0; i < 100; i++) await other.put("noise", "x".repeat(30_000));
  const keys = Array.from({ length: 1_200 }, (_, i) => `f/${i}`);
  for (const value of ["v", null])
    for (let at = 0; at < keys.length; at += 400)
      await setAll(other, keys.slice(at, at + 400), value);
  searches();
  const found = await pages("f/");
  assert.deepEqual(
    found.flatMap((page) => page.keys.map(({ key }) => key)),
    keys.toReversed(),
  );
  assert.equal(searches(), 3);
  assert.ok(
    found.at(-1).reachMs <= beforeMs && found.at(-1).searchedToMs > beforeMs,
    "the search ends among the other changes",
  );
  for (const page of found) assert.deepEqual(await undeletePage(client, page.keys), []);
  assert.equal(await other.count({ prefix: "f/", read: "linearizable" }), keys.length);
});

test("with more tombstones than names fit into memory, all recorded keys are found, and the rest is counted", async (t) => {
  const { cluster, client, pages, drop } = await serve(t);
  for (const key of ["a", "x", "y"]) await drop(key, "v");
  await client.get("y");
  trim(cluster);
  for (const key of ["b", "z"]) await drop(key, "v");
  const found = await pages("", {}, 300);
  assert.deepEqual(
    found.flatMap(({ keys }) => brief(keys)),
    [
      ["z", "v", null],
      ["b", "v", null],
      ["a", null, "unknown"],
    ],
  );
  assert.equal(found.at(-1).unnamed, 2);
});

test("a cursor is refused by another datacenter, whose positions differ", async (t) => {
  const { servers, other } = await serve(t);
  const keys = Array.from({ length: 512 }, (_, i) => `${i}`);
  for (const value of ["v", null]) await setAll(other, keys, value);
  const { cursor } = (await servers[1].app.inject("/v1/deletions")).json();
  const [same, another] = await Promise.all(
    [1, 0].map((at) => servers[at].app.inject(`/v1/deletions?cursor=${cursor}`)),
  );
  assert.deepEqual([same.statusCode, another.statusCode], [200, 400]);
  assert.match(another.json().error.message, /not from this datacenter/);
});

test("a delete whose stored change has no deleted value is listed as unknown", async (t) => {
  const { cluster, client, find, drop } = await serve(t);
  await drop("before", "v");
  await client.get("before");
  const { store } = cluster.process(1);
  const { change } = (await store.changes("", 1_000)).changes.at(-1);
  const { details, previous: _, ...asInFormat6 } = change;
  assert.notEqual(details, undefined);
  trim(cluster);
  await store.transact((tx) => tx.append(asInFormat6));
  await drop("after", "v");
  assert.deepEqual(brief(await find("")), [
    ["after", "v", null],
    ["before", null, "unknown"],
  ]);
});

test("the route lists a deletion only while the key has its tombstone", async (t) => {
  const { cluster, servers, other, drop } = await serve(t);
  for (const key of ["deleted", "rewritten", "purged"]) await drop(key, "v");
  await other.put("rewritten", "v");
  await cluster.propose(2, { kind: "forget", key: "purged", version: 2 });
  assert.deepEqual(
    (await servers[1].app.inject("/v1/deletions")).json().deletions.map(({ key }) => key),
    ["deleted"],
  );
});

test("a change with many large values takes four requests, and is restored in proposals that fit", async (t) => {
  const { client, other, pages, searches } = await serve(t);
  const keys = Array.from({ length: 16 }, (_, i) => `large/${i}`);
  for (const key of keys) await other.put(key, "x".repeat(2 ** 20));
  await setAll(other, keys, null);
  const found = await pages("large/");
  assert.equal(searches(), 4);
  for (const page of found) assert.deepEqual(await undeletePage(client, page.keys), []);
  assert.equal(await other.count({ prefix: "large/", read: "linearizable" }), keys.length);
});

test("a search that fails over ends, because the other datacenter may lack the deletes", async (t) => {
  const { client, other, drop } = await serve(t);
  await drop("k", "v");
  const raw = (path) => (path.startsWith("/v1/kv") ? other : client).raw(path);
  await assert.rejects(
    findDeleted({ raw }, { name: "k", isPrefix: true, read: "linearizable" }).next(),
    /failed over.*start it again/,
  );
});
