/** Reads, writes and transactions through the gateway. */
import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { test } from "node:test";
import { virtualClient } from "../support/clients.ts";
import { until } from "../support/virtual-cluster.ts";
import { consulCluster, nowMs, op, restoredGateway, sleep } from "./virtual-gateways.ts";

test("plain values are shared with native clients, and flags have 64 bits", async (t) => {
  const { gatewayAt, native } = await consulCluster(t);
  const gateway = await gatewayAt(1);
  for (const key of ["a/b", "a//ä +%2F?;#/", "__proto__"]) {
    await native.put(key, "native");
    assert.equal((await gateway.get(`${encodeURIComponent(key)}?raw`)).text, "native");
    await gateway
      .withHeaders({ "content-type": "no type" })
      .put(encodeURIComponent(key), "{consul");
    assert.equal((await native.get(key)).value, "{consul");
  }
  await gateway.send(
    "PUT",
    "/v1/txn",
    '[{"kv": {"verb": "set", "KEY": "f", "Flags": 18446744073709551615}}]',
  );
  assert.match((await gateway.get("f")).text, /"Flags":18446744073709551615,"Value":null/);
  await gateway.session();
  assert.deepEqual((await gateway.get("?keys&separator=/")).json, ["__proto__", "a/", "f"]);
});

test("put, cas, acquire, get and a quiet list take one round trip each", async (t) => {
  const { cluster, gatewayAt } = await consulCluster(t);
  const gateway = await gatewayAt(1);
  const session = await gateway.session();
  cluster.intercept(() => 100);
  const writes = ["keys/a", "keys/b?cas=0", "keys/a?cas=1", `keys/c?acquire=${session}`].map(
    (path) => () => gateway.put(path),
  );
  const reads = ["keys/a", "keys/c", "keys/?recurse", "keys/?keys"].map(
    (path) => () => gateway.get(path),
  );
  for (const request of [...writes, () => gateway.put("keys/c", "locked"), ...reads]) {
    await sleep(1_000);
    const startMs = nowMs();
    await request();
    assert.equal(Math.floor((nowMs() - startMs) / 100), 1);
  }
});

test("CONSUL 3: no result rests on a stale read", async (t) => {
  const { gatewayAt, native } = await consulCluster(t);
  const gateway = await gatewayAt(1);
  gateway.before(/proposals/, () => native.put("k", "first"));
  assert.equal(await gateway.put("k?cas=0", "second"), false);
  gateway.before(/proposals/, () => native.delete("k"));
  assert.equal(await gateway.put("k?cas=0", "third"), true);
  gateway.before(/proposals/, () => native.put("k", "fourth"));
  await gateway.put("k", "third");
  assert.equal((await native.get("k")).value, "third");
});

test("CONSUL 3b: concurrent writers abort each other only once, and keep a concurrent lock", async (t) => {
  const { gatewayAt } = await consulCluster(t);
  const one = await gatewayAt(1);
  const two = await gatewayAt(2);
  await one.put("k");
  const rivals = [() => two.put("k", "a"), () => two.remove("k")];
  for (const order of [rivals, rivals.toReversed()]) {
    one.sent.length = 0;
    for (const rival of order) one.before(/proposals/, rival);
    await one.put("k", "b");
    assert.equal(one.sent.filter((text) => text.includes("proposals")).length, 2);
  }
  const session = await two.session();
  one.before(/proposals/, () => two.put(`k?acquire=${session}`));
  await one.put("k", "c");
  assert.equal((await one.pair("k")).Session, session);
});

test("a write whose datacenter fails before it responds is applied once", async (t) => {
  const { cluster, servers, gatewayAt } = await consulCluster(t);
  const gateway = await gatewayAt([1, 2]);
  cluster.intercept(({ from, request }) => {
    if (from === 1 && request.kind === "preAccept")
      Object.assign(servers[0], { isListening: false }).resetConnections();
    return "deliver";
  });
  assert.equal(await gateway.put("k?cas=0", "once"), true);
  assert.equal((await gateway.pair("k")).ModifyIndex, 1e13 + 1);
});

test("a transaction applies all operations or none", async (t) => {
  const gateway = await (await consulCluster(t)).gatewayAt(1);
  const failed = await gateway.send("PUT", "/v1/txn", [op("set", "a", "1"), op("get", "b")]);
  assert.deepEqual(
    [failed.status, failed.json.Errors[0].OpIndex, await gateway.pair("a")],
    [409, 1, null],
  );
  const { Results } = await gateway.txn(
    op("set", "a", "1"),
    op("get", "a"),
    op("delete", "b"),
    op("get-or-empty", "b"),
  );
  const pair = await gateway.pair("a");
  const empty = { ...pair, Key: "b", Value: null, CreateIndex: 0, ModifyIndex: 0 };
  assert.deepEqual(Results, [{ KV: { ...pair, Value: null } }, { KV: pair }, { KV: empty }]);
});

test("the largest transaction, keys and values are served, and deleted by prefix", async (t) => {
  const gateway = await (await consulCluster(t)).gatewayAt(1);
  const Session = await gateway.session();
  await gateway.txn(
    ...Array.from({ length: 128 }, (_, i) =>
      op("lock", `${i}`.padEnd(1_000, "k"), "\0".repeat(4_096), { Session }),
    ),
  );
  const large = Buffer.alloc(512 * 1024, 0xfe);
  for (let i = 0; i < 8; i++) await gateway.put(`large/${i}?flags=1`, large);
  const { Results } = await gateway.txn(
    ...Array.from({ length: 8 }, (_, i) => op("get", `large/${i}`)),
  );
  assert.ok(Results[7].KV.Value === large.toString("base64"));
  const refused = await gateway.send("PUT", "/v1/txn", [
    op("set", "new"),
    ...Array(17).fill(op("get", "large/0")),
  ]);
  assert.deepEqual([refused.status, await gateway.pair("new")], [413, null]);
  await gateway.remove("?recurse");
  assert.deepEqual((await gateway.get("?keys")).json, []);
  assert.equal((await gateway.send("GET", "/v1/session/list")).json.length, 1);
});

test("what is invalid or not served is refused with the reason, and nothing is written", async (t) => {
  const { gatewayAt, native } = await consulCluster(t);
  const gateway = await gatewayAt(1);
  const set = op("set", "k");
  for (const [path, body, status, reason] of [
    ["agent/service/register", {}, 501, /serves only/],
    ["kv/", "", 400, /Missing key/],
    ["kv/%FF", "", 400, /URL|url/],
    [`kv/${"k".repeat(1_001)}`, "", 400, /1000 bytes/],
    ["kv/.consul/locks/k", "", 403, /reserved/],
    ["kv/k", "v".repeat(512 * 1024 + 1), 413, /Value exceeds.*is too large/],
    ["kv/k?flags=18446744073709551616", "", 400, /flags/],
    ["kv/k?cas=", "", 400, /cas/],
    ["kv/k?cas=0&acquire=x", "", 400, /Conflicting/],
    ["kv/k?acquire=00000000-0000-0000-0000-000000000000", "", 500, /^invalid session/],
    ["txn", "[".repeat(500_000), 400, /JSON/],
    ["txn", [set, op("delete-tree", "k")], 400, /verbs/],
    ["txn", [set, { Service: {} }], 400, /only KV/],
    ["txn", [set, op("set", "k", "", { Value: "not base64" })], 400, /base64/],
    ["txn", [set, op("set", "\ud800")], 400, /Key/],
    ["txn", Array(129).fill(set), 413, /too many/],
    ["session/create", "", 400, /give it a TTL/],
    ["session/create", { TTL: "9s" }, 500, /^Invalid Session TTL/],
    ["session/create", { TTL: "soon" }, 400, /duration/],
    ["session/create", { TTL: "10s", Checks: ["web"] }, 400, /health checks/],
    ["session/create", { TTL: "10s", Behavior: "keep" }, 500, /Behavior/],
  ]) {
    const response = await gateway.send("PUT", `/v1/${path}`, body);
    assert.match(response.text, reason);
    assert.equal(response.status, status, response.text);
  }
  await assert.rejects(
    virtualClient(t, { endpoints: [gateway.host.url] }).put("k", ""),
    /this is a Consul gateway/,
  );
  assert.equal(await native.count({ read: "linearizable" }), 0);
});

test("no spelling of another datacenter, namespace or partition reaches the shared keys", async (t) => {
  const { gatewayAt, native } = await consulCluster(t);
  const gateway = await gatewayAt(1);
  await gateway.put("app/k?datacenter=dc1&namespace=default&ap=default", "shared");
  for (const [query, status, reason] of [
    ["dc=other", 500, /^No path to datacenter/],
    ["datacenter=other", 500, /^No path to datacenter/],
    ["datacenter=dc1&dc=other", 500, /^No path to datacenter/],
    ["ns=team", 400, /no namespaces/],
    ["namespace=team", 400, /no namespaces/],
    ["namespace=default&ns=team", 400, /no namespaces/],
    ["partition=team", 400, /no partitions/],
    ["ap=team", 400, /no partitions/],
  ])
    for (const [method, path, body] of [
      ["GET", "kv/app/k?"],
      ["PUT", "kv/app/k?", "changed"],
      ["DELETE", "kv/app/?recurse&"],
      ["PUT", "txn?", [op("delete", "app/k")]],
      ["PUT", "session/create?", { TTL: "10s" }],
    ]) {
      const response = await gateway.send(method, `/v1/${path}${query}`, body);
      assert.equal(response.status, status, `${method} ${path}${query}`);
      assert.match(response.text, reason);
    }
  assert.equal((await native.get("app/k")).value, "shared");
});

test("a raw value is declared as UTF-8, as in Consul", async (t) => {
  const gateway = await (await consulCluster(t)).gatewayAt(1);
  await gateway.put("k", "café");
  const { headers, text } = await gateway.get("k?raw");
  assert.deepEqual([headers["content-type"], text], ["text/plain; charset=utf-8", "café"]);
});

test("an idle connection stays open for longer than Consul's 120 s", async (t) => {
  const gateway = await (await consulCluster(t)).gatewayAt(1);
  assert.equal(gateway.app.server.keepAliveTimeout, 660_000);
});

test("CONSUL 5: a restore keeps flags and locks, and no earlier index matches", async (t) => {
  const { gatewayAt, native } = await consulCluster(t);
  const old = await gatewayAt(2);
  const session = await old.session();
  await old.put(`lock?flags=7&acquire=${session}`);
  const { bytes } = await native.raw("/v1/backup");
  await old.put("later", "before the restore");
  const { index } = await old.get("later");

  const gateway = await restoredGateway(t, { name: "backup", read: () => Readable.from([bytes]) });
  await gateway.put("later", "after the restore");
  assert.equal(await gateway.put(`later?cas=${index}`), false);
  assert.equal((await gateway.pair("lock")).Session, session);
  await until(
    "the lock is released",
    async () => (await gateway.pair("lock")).Session === undefined,
    30_000,
    1_000,
  );
  assert.equal((await gateway.pair("lock")).Flags, 7);
});
