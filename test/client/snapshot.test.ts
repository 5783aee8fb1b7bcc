/** Snapshot lists, through the real client and routes in virtual time. */
import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { test } from "node:test";
import { Secret } from "../../server/access/secret.ts";
import { virtualClient } from "../support/clients.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed, set, until } from "../support/virtual-cluster.ts";
import { virtualDatacenters, virtualServer } from "../support/virtual-servers.ts";

const prefix = "a/";
const put = (key, value) => ({ kind: "set", key, value });
const remove = (key) => ({ kind: "delete", key });
const keysOf = ({ entries }) => entries.map(({ key }) => key);

/**
 * Six keys in pages of two. Each function in `between` runs before one request that has a cursor.
 */
async function stage(t, deps = {}) {
  const between = [];
  const starts = [];
  const prepare = (app) =>
    app.addHook("onRequest", async (request, reply) => {
      if (!request.url.includes("snapshot=")) return;
      if (request.url.includes("cursor=")) await between.shift()?.(reply);
      else starts.push(request.url);
    });
  const { cluster, servers } = await virtualDatacenters(t, deps, prepare);
  for (let i = 1; i <= 6; i++) await cluster.propose(1, set(`a/${i}`, "x".repeat(400)));
  await virtualClock.sleep(500);
  cluster.limits.pageBytesMax = 1_000;
  const client = virtualClient(t, { endpoints: servers.map(({ url }) => url) });
  const get = async (query, headers = {}) => {
    const response = await servers[0].app.inject({ url: `/v1/kv?snapshot=true&${query}`, headers });
    return { status: response.statusCode, ...response.json() };
  };
  const listed = () => Readable.from(client.listAll({ prefix, read: "linearizable" })).toArray();
  return {
    cluster,
    servers,
    client,
    between,
    starts,
    get,
    listed,
    store: cluster.process(1).store,
  };
}

test("a snapshot has the moves, expiries and backlog between its pages, in byte order, and a watch continues from it", async (t) => {
  const { client, between, listed, starts } = await stage(t);
  await client.put("a/0-expires", "1", { ttlMs: 2_000 });
  between.push(async () => {
    await client.txn({
      checks: [],
      commands: [
        remove("a/1"),
        put("a/9", "forward"),
        remove("a/6"),
        put("a/0", "back"),
        put("b", ""),
      ],
    });
    for (const key of ["a/😀", "a/\uffff", Uint8Array.of(97, 47, 128), "a/2", "a/11"])
      await client.put(key, "y".repeat(900));
    await client.put("a/0-leased", "1", { ttlMs: 60_000 });
    await until("the key has expired", async () => (await client.get("a/0-expires")) === null);
  });
  const { entries, position } = await client.snapshot({ prefix });
  assert.deepEqual([entries, starts.length], [await listed(), 1]);
  await client.put("a/next", "1");
  assert.equal((await client.watch({ prefix, after: position }).next()).value.data.key, "a/next");
});

test("a key that moves between the reads of one page appears once", async (t) => {
  const { client, store } = await stage(t);
  await client.put("m/from", "1");
  const { read } = store;
  t.mock.method(store, "read", async (kind, ids) => {
    if (ids.includes("m/from"))
      await client.txn({ checks: [], commands: [remove("m/from"), put("m/to", "1")] });
    return read(kind, ids);
  });
  assert.deepEqual(keysOf(await client.snapshot({ prefix: "m/" })), ["m/to"]);
});

test("a snapshot ends although writes follow each page, and equals the stream at its position", async (t) => {
  const { client, between } = await stage(t);
  const before = await client.snapshot({ prefix });
  for (let i = 0; i < 100; i++)
    between.push(() => Promise.all([1, 6].map((n) => client.put(`a/${n}`, `${i}`.padEnd(400)))));
  const { entries, position } = await client.snapshot({ prefix });
  assert.ok(between.length > 0);
  const replayed = new Map(before.entries.map((entry) => [entry.key, entry]));
  for await (const { id, data } of client.watch({ prefix, after: before.position })) {
    replayed.set(data.key, { key: data.key, value: data.value, version: data.version });
    if (id === position) break;
  }
  assert.deepEqual(entries, [...replayed.values()]);
});

test("a linearizable snapshot has every acknowledged write, and a local one needs no quorum", async (t) => {
  const { cluster, client, listed } = await stage(t);
  const old = await listed();
  cluster.isolate(1);
  await cluster.propose(2, set("a/7", "new"));
  assert.deepEqual((await client.snapshot({ prefix, read: "local" })).entries, old);
  assert.equal(keysOf(await client.snapshot({ prefix })).at(-1), "a/7");
});

const shed = (reply) => reply.code(429).send({ error: { code: "overloaded", message: "busy" } });
const markResync = (store) => store.transact((tx) => tx.append(null));
function crash(server) {
  server.isListening = false;
  server.resetConnections();
}

for (const [name, fault, attempts] of [
  ["starts again after a failover", ({ servers }) => crash(servers[0]), 2],
  ["starts again if its server hangs", () => virtualClock.sleep(12_000), 2],
  ["starts again after a resync", ({ store }) => markResync(store), 2],
  ["waits for a server that sheds load", (_, reply) => shed(reply), 1],
  ["is not hedged to another datacenter", () => virtualClock.sleep(2_000), 1],
])
  test(`a snapshot ${name}`, async (t) => {
    const staged = await stage(t);
    const { cluster, client, between, starts, listed } = staged;
    between.push(async (reply) => {
      await cluster.propose(1, remove("a/1"));
      await fault(staged, reply);
    });
    const { entries } = await client.snapshot({ prefix, read: "linearizable" });
    assert.deepEqual([entries, starts.length], [await listed(), attempts]);
  });

test("another server of the datacenter continues a snapshot", async (t) => {
  const { cluster, servers, between, listed } = await stage(t);
  const { replica, store } = await cluster.start(1, { name: "second", hasPeerPort: false });
  const seen = [];
  const second = await virtualServer(t, { replica, store }, (app) =>
    app.addHook("onRequest", async ({ url }) => void seen.push(url)),
  );
  between.push(() => crash(servers[0]));
  const { entries } = await virtualClient(t, { endpoints: [servers[0].url, second.url] }).snapshot({
    prefix,
  });
  assert.deepEqual(
    [entries, seen.map((url) => url.includes("cursor="))],
    [await listed(), [true, true]],
  );
});

test("a snapshot fails clearly above its limit, and after three attempts", async (t) => {
  const { client, between, store, starts } = await stage(t);
  const maxBytes = 6 * (128 + 3 + 400);
  between.push(() => client.put("a/1", "y".repeat(400)));
  assert.equal((await client.snapshot({ prefix, maxBytes })).entries.length, 6);
  await assert.rejects(client.snapshot({ prefix, maxBytes: maxBytes - 1 }), {
    code: "tooLarge",
    message: /"a\/".*3185 bytes.*narrower/,
  });
  for (const bad of [prefix, { maxBytes: 0 }, { maxBytes: Number.NaN }])
    await assert.rejects(client.snapshot(bad), TypeError);

  starts.length = 0;
  between.push(...Array(5).fill(() => markResync(store)));
  await assert.rejects(client.snapshot({ prefix }), {
    code: "preconditionFailed",
    message: /start again/,
  });
  assert.equal(starts.length, 3);
});

test("no cursor shows keys outside the token's prefix or the members, and bad requests are refused", async (t) => {
  const tokens = [
    { scope: "read", prefix, token: new Secret("narrow") },
    { scope: "read", token: new Secret("wide") },
  ];
  const { cluster, get, store } = await stage(t, { tokens });
  const [narrow, wide] = ["narrow", "wide"].map(
    (token) => (query) => get(query, { authorization: `Bearer ${token}` }),
  );
  const { instance } = await cluster.propose(1, set("b", "secret"));
  await store.transact((tx) =>
    tx.append({ instance, writes: [{ kind: "value", id: "a/purged", record: null }] }),
  );
  const { cursor } = await narrow("prefix=a/");
  const [stream, newest] = cursor.split(".");
  const all = `cursor=${stream}.0.${newest}.~`;
  assert.ok((await wide(all)).entries.length < 6, "a backlog takes several pages");
  cluster.limits.pageBytesMax = 1_000_000;
  const own = keysOf(await narrow("prefix=a/"));
  assert.deepEqual(
    [keysOf(await narrow(`prefix=a/&${all}`)), keysOf(await wide(all))],
    [own, [...own, "b"]],
  );
  assert.deepEqual((await narrow("prefix=a/1&keysOnly=true&countOnly=false")).entries, [
    { key: "a/1", version: 1 },
  ]);
  assert.equal((await narrow(`cursor=${cursor}`)).status, 403);
  const malformed = ["YS8x", `${stream}.2.1.~`, `${stream}.1.1.Yg`].map((text) => `cursor=${text}`);
  for (const query of [
    ...malformed,
    "maxAgeMs=1",
    "delimiter=/",
    "contains=x",
    "countOnly=true",
    "tombstones=true",
  ])
    assert.equal((await narrow(`prefix=a/&${query}`)).status, 400, query);
  for (const text of ["other.1.1.~", `${stream}.999.999.YS8x`, `${stream}.${newest}.999.~`])
    assert.equal((await narrow(`prefix=a/&cursor=${text}`)).status, 412, text);
});

test("a page times out if the store hangs, and counts as in flight until the store responds", async (t) => {
  const { get, store } = await stage(t, { inFlightMax: 1 });
  t.mock.method(store, "lastChange", () => new Promise(() => {}));
  assert.match(
    (await get("", { "epoxy-timeout-ms": "500" })).error.message,
    /store did not respond in time/,
  );
  assert.equal((await get("")).status, 429);
});

test("a snapshot and a cache have all of a move that their datacenter gets by a resync", async (t) => {
  const cluster = await formed(t, { datacenters: 4, voters: 3, limits: { leftBehindMs: 1_500 } });
  const { replica, store } = cluster.process(3);
  const between = [];
  const { url } = await virtualServer(t, { replica, store, limits: cluster.limits }, (app) =>
    app.addHook(
      "onRequest",
      async (request) => void (request.url.includes("cursor=") && (await between.shift()?.())),
    ),
  );
  const client = virtualClient(t, { endpoints: [url] });
  for (const key of ["a/1", "a/2", "a/3"]) await client.put(key, "x".repeat(4_000));
  const seen = new Set();
  let cache = null;
  cache = await client.cache(prefix, {
    change: () => cache && seen.add(keysOf({ entries: [...cache.entries()] }).join()),
  });
  const before = await store.lastChange();
  cluster.limits.pageBytesMax = 10_000;
  between.push(async () => {
    cluster.isolate(3);
    await cluster.replica(1).propose({
      commands: [remove("a/1"), set("a/9", "moved")],
      idempotencyKey: null,
      timeoutMs: 5_000,
    });
    await virtualClock.sleep(3_000);
    await cluster.join(4);
    await cluster.replica(1).changeVoters([1, 3, 4], { timeoutMs: 15_000 });
    await until("4 votes", () => cluster.replica(4).report().problems.length === 0);
    for (const datacenter of [1, 2]) await cluster.process(datacenter).stop();
    cluster.heal();
    await until("3 has resynced", () => replica.report().epoch === 3, 30_000);
  });
  assert.equal(keysOf(await client.snapshot({ prefix, timeoutMs: 60_000 })).join(), "a/2,a/3,a/9");
  assert.ok((await store.changes(before, 1)) === null, "the resync has left its mark");
  await until("the cache has the move", () => seen.size > 0, 30_000);
  assert.deepEqual([...seen], ["a/2,a/3,a/9"]);
  await client.put("a/1", "after its predecessors");
  assert.equal(await cluster.read(4, "a/1"), "after its predecessors");
});
