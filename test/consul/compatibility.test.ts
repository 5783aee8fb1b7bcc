/** Unusual paths, parameters and ids that Consul accepts, and its status routes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { consulCluster, op, sleep } from "./virtual-gateways.ts";

async function gatewayWithKey(t) {
  const gateway = await (await consulCluster(t)).gatewayAt(1);
  await gateway.put("shop/url", "normal");
  return gateway;
}

test("CONSUL 1a: a read that finds nothing tries the normalized path", async (t) => {
  const gateway = await gatewayWithKey(t);
  // Encoded slashes keep the test's HTTP client from normalizing the path itself.
  for (const key of ["shop//url", "/shop/url", "shop%2F.%2Furl", "shop/old%2F..%2Furl"])
    assert.deepEqual(await gateway.pair(key), await gateway.pair("shop/url"), key);
  for (const path of [
    "kv?keys",
    "kv//?keys",
    "kv/shop//?keys&separator=/",
    "kv//shop/u?keys&stale",
  ])
    assert.deepEqual((await gateway.send("GET", `/v1/${path}`)).json, ["shop/url"], path);
  const session = await gateway.session();
  for (const path of [
    "/",
    "shop//none",
    "shop%2F.?keys",
    "..%2Fxy/shop/url",
    "/.consul/?keys",
    `/.consul/sessions/${session}`,
  ])
    assert.equal((await gateway.get(path)).status, 404, path);
});

for (const path of ["shop//url?", "shop//url?stale", "shop//?recurse"]) {
  test(`CONSUL 1a: ${path} follows both names, and the literal one wins`, async (t) => {
    const gateway = await gatewayWithKey(t);
    for (const [change, expected] of [
      [() => gateway.put("shop//url", "literal"), "literal"],
      [() => gateway.remove("shop//url"), "normal"],
      [() => gateway.put("shop/url", "changed"), "changed"],
      [() => gateway.remove("shop/url"), null],
      [() => gateway.put("shop//url", "again"), "again"],
    ]) {
      const blocked = gateway.get(`${path}&index=${(await gateway.get(path)).index}`);
      await sleep(200);
      await change();
      const { json } = await Promise.race([blocked, sleep(1_000).then(() => ({}))]);
      assert.equal(json && atob(json[0].Value), expected);
    }
  });
}

test("the spelling seperator works, unless separator is given too", async (t) => {
  const gateway = await gatewayWithKey(t);
  assert.deepEqual((await gateway.get("?keys&seperator=/")).json, ["shop/"]);
  assert.deepEqual((await gateway.get("?keys&seperator=/&separator=u")).json, ["shop/u"]);
});

test("a malformed session id holds no lock, and 36 hex digits are an unknown session", async (t) => {
  const gateway = await gatewayWithKey(t);
  const digits = "7".repeat(36);
  for (const [method, path, status, text, body] of [
    ["PUT", "kv/shop/url?release=mine", 200, /^false$/],
    ["PUT", "txn", 409, /isn't held/, [op("unlock", "shop/url", "", { Session: "mine" })]],
    [
      "PUT",
      "txn",
      409,
      /session check/,
      [op("check-session", "shop/url", "", { Session: "mine" })],
    ],
    ["PUT", "kv/shop/url?acquire=mine", 500, /^invalid session "mine"/],
    ["PUT", `kv/shop/url?acquire=${digits}`, 500, /^invalid session/],
    ["PUT", `session/renew/${digits}`, 404, /not found/],
    ["PUT", `session/destroy/${digits}`, 200, /^true$/],
    ["GET", `session/info/${digits}`, 200, /^\[\]$/],
    ["PUT", "session/renew/mine", 500, /no UUID/],
  ]) {
    const response = await gateway.send(method, `/v1/${path}`, body);
    assert.match(response.text, text);
    assert.equal(response.status, status, path);
  }
});

test("the leader is the only peer, in the gateway's datacenter only, and there is no catalog", async (t) => {
  const { send } = await gatewayWithKey(t);
  assert.deepEqual((await send("GET", "/v1/status/peers?dc=dc1")).json, [
    (await send("GET", "/v1/status/leader")).json,
  ]);
  for (const route of ["leader", "peers"])
    assert.match((await send("GET", `/v1/status/${route}?dc=dc2`)).text, /^No path to datacenter/);
  assert.equal((await send("GET", "/v1/catalog/services")).status, 501);
});
