/** Tokens: CONSUL 14. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { live } from "../../server/access/live.ts";
import { Secret } from "../../server/access/secret.ts";
import { consulCluster, op, sleep } from "./virtual-gateways.ts";

const PERMISSIONS = [
  { token: new Secret("gateway"), scope: "write" },
  { token: new Secret("reader"), scope: "read" },
  { token: new Secret("metrics"), scope: "read", prefix: ".metrics/" },
  { token: new Secret("b"), scope: "write", prefix: "b/" },
  { token: new Secret("a"), scope: "write", prefix: Buffer.from("ä/").toString("latin1") },
];

async function withTokens(t) {
  const tokens = live(PERMISSIONS);
  const { gatewayAt, native } = await consulCluster(t, { tokens }, "gateway");
  const gateway = await gatewayAt(1, { anonymous: "nobody" });
  const [a, b, reader] = ["a", "b", "reader"].map((token) =>
    gateway.withHeaders({ "x-consul-token": token }),
  );
  return { tokens, native, gateway, a, b, reader };
}

test("a caller has the scopes and prefixes of its own token", async (t) => {
  const { native, gateway, a, reader } = await withTokens(t);
  await a.put("ä/k");
  assert.equal((await gateway.send("GET", "/metrics?token=metrics")).status, 200);
  assert.equal((await gateway.get("ä/?keys&token=a")).status, 200);
  await gateway.withHeaders({ authorization: "Bearer reader" }).txn(op("get", "ä/k"));
  for (const [caller, ...request] of [
    [gateway, "GET", "/v1/kv/ä/k"],
    [gateway, "GET", "/v1/kv/ä/k?token=unknown"],
    [gateway, "GET", "/v1/kv/ä/k?token=%0A"],
    [a, "GET", "/v1/kv/b/k"],
    [a, "GET", "/v1/kv/ä?keys"],
    [a, "GET", "/metrics"],
    [gateway, "GET", "/v1/kv/ä/k?token=metrics"],
    [a, "DELETE", "/v1/kv/?recurse"],
    [a, "PUT", "/v1/txn", [op("set", "ä/new"), op("check-not-exists", "b/k")]],
    [reader, "PUT", "/v1/txn", [op("delete", "ä/k")]],
    [reader, "PUT", "/v1/session/create", { TTL: "10s" }],
  ])
    assert.equal((await caller.send(...request)).status, 403, request.join(" "));
  assert.equal(await native.count({ read: "linearizable" }), 1);
});

test("CONSUL 1a: a path that is not normalized reads only names within the token's prefix", async (t) => {
  const { native, a, b } = await withTokens(t);
  await b.put("b/k", "own");
  await native.put("/b/k", "foreign");
  assert.equal((await b.get("/b/k?raw")).text, "own");
  for (const path of ["ä%2F..%2Fb/k", "ä%2F..%2F?recurse"])
    assert.equal((await a.get(path)).status, 404, path);
  assert.equal((await a.get("/b/k")).status, 403);
});

test("CONSUL 14: a token can neither see, use nor end the sessions of another prefix", async (t) => {
  const { a, b, reader } = await withTokens(t);
  const ofA = await a.session();
  const ofB = await b.session();
  await a.put(`ä/lock?acquire=${ofA}`);
  const ids = async (caller, path) =>
    (await caller.send("GET", `/v1/session/${path}`)).json.map(({ ID }) => ID);
  assert.deepEqual(await Promise.all([a, b, reader].map((caller) => ids(caller, "list"))), [
    [ofA],
    [ofB],
    [ofA, ofB].sort(),
  ]);
  assert.deepEqual([await ids(b, "node/here"), await ids(b, `info/${ofA}`)], [[ofB], []]);
  for (const path of ["session/renew/", "session/destroy/", "kv/b/lock?acquire="])
    assert.equal((await b.send("PUT", `/v1/${path}${ofA}`)).status, 403);
  assert.equal((await a.pair("ä/lock")).Session, ofA);
});

test("CONSUL 14: a revoked token stops working within 5 s, also in a blocked query", async (t) => {
  const { tokens, native, a } = await withTokens(t);
  const blocked = a.get(`ä/k?index=${(await a.get("ä/k")).index}`);
  await sleep(100);
  tokens.set(PERMISSIONS.slice(0, -1));
  await sleep(5_000);
  await native.put("ä/k", "secret");
  assert.equal((await blocked).status, 403);
});

test("a cluster without tokens is served neither to web pages nor to other machines", async (t) => {
  const { gatewayAt } = await consulCluster(t, {}, "any");
  const local = await gatewayAt(1);
  const exposed = await gatewayAt(1, { anonymous: "nobody" });
  for (const caller of [
    local.withHeaders({ host: "example.com" }),
    local.withHeaders({ "sec-fetch-site": "cross-site" }),
    exposed,
  ])
    assert.equal((await caller.send("PUT", "/v1/kv/k?token=any")).status, 403);
});
