/** The metrics of each token's requests and writes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { live } from "../../server/access/live.ts";
import { tokenLabelsOf } from "../../server/http/usage.ts";
import { loadSettings } from "../../server/settings/settings.ts";
import { createMetrics } from "../../server/telemetry/metrics.ts";
import { virtualClient } from "../support/clients.ts";
import { set } from "../support/virtual-cluster.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

const [SHOP, BILLING] = ["shop", "billing"].map((name) => `secret-of-the-${name}`);
const text = (bytes) => "x".repeat(bytes);

function load(lines, config = {}) {
  return loadSettings({
    flags: { config: "config" },
    environment: { EPOXY_WRITE_TOKEN_FILE: "tokens" },
    readFile: (path) => Buffer.from(path === "config" ? JSON.stringify(config) : lines),
  });
}

async function served(t, entries) {
  const tokens = live(entries);
  const { meter, registry } = createMetrics(
    () => null,
    undefined,
    undefined,
    () => tokenLabelsOf(tokens.now()),
  );
  const { cluster, servers, urlOf } = await virtualDatacenters(t, { tokens, meter });
  const series = async (name) => {
    const { values } = await registry.getSingleMetric(`epoxy_token_${name}_total`).get();
    return Object.fromEntries(values.map(({ labels, value }) => [labels.token, value]));
  };
  const connect = (token, at = 1) =>
    virtualClient(t, { endpoints: [urlOf(at)], token, timeoutMs: 3_000 });
  const send = (method, url, payload, headers = {}, at = 1) =>
    servers[at - 1].app.inject({
      method,
      url,
      payload,
      headers: { authorization: `Bearer ${SHOP}`, ...headers },
    });
  return { cluster, tokens, series, connect, send };
}

/** Requests that write a value of this size, by each route that takes one. */
function writesOf(key, value, lease) {
  const joined = { method: "PUT", path: `/v1/kv/${key}-joined`, body: value };
  return [
    ["PUT", `/v1/kv/${key}`, value],
    ["POST", "/v1/proposals", { commands: [{ kind: "set", key, value }] }],
    ["POST", "/v1/joined", { requests: [joined] }],
    ["POST", "/v1/leases", { ttlMs: 60_000, firstWrite: { key, value } }],
    ["POST", `/v1/leases/${lease}/acquire`, { key: `${key}-lock`, value }],
  ];
}

test("every way to write is counted for its token, and so is each request", async (t) => {
  const { series, send } = await served(t, load(`${SHOP} name=shop\n${BILLING}`).tokens);
  const { id } = (await send("POST", "/v1/leases", { ttlMs: 60_000 })).json();
  const bytesOf = async (request) => {
    const before = (await series("written_bytes")).shop;
    assert.equal((await send(...request)).statusCode, 200, request[1]);
    return (await series("written_bytes")).shop - before;
  };
  for (const request of writesOf("a", text(1_000), id)) {
    const bytes = await bytesOf(request);
    assert.ok(bytes > 1_000 && bytes < 3_000, `${request[1]}: ${bytes}`);
  }
  for (const request of [
    ["POST", `/v1/leases/${id}/renew`],
    ["POST", `/v1/leases/${id}/release`],
    ["DELETE", `/v1/leases/${id}`],
    ["DELETE", "/v1/kv/a"],
    ["DELETE", "/v1/kv?prefix=a"],
  ])
    assert.ok((await bytesOf(request)) > 0, request[1]);
  assert.equal(await bytesOf(["GET", "/v1/kv"]), 0);
  await send("GET", "/v1/kv", undefined, { authorization: "Bearer an-unknown-secret-token" });
  assert.deepEqual(await series("requests"), { shop: 13, "write token": 0 });
});

test("a failed condition counts with the value that it returns, also without tokens", async (t) => {
  const { cluster, series, connect } = await served(t, []);
  await cluster.propose(1, set("large", text(200_000)));
  for (const options of [{}, { ttlMs: 10_000 }])
    await assert.rejects(connect().put("large", "{}", { ifAbsent: true, ...options }), {
      code: "preconditionFailed",
    });
  const { "no token": bytes, ...others } = await series("written_bytes");
  assert.ok(bytes > 400_000 && bytes < 402_000, `${bytes}`);
  assert.deepEqual(others, {});
});

test("a reload ends the series of removed tokens, and keeps the counts of the others", async (t) => {
  const tokensWith = (name) => load(`${SHOP} name=shop\n${BILLING} name=${name}`).tokens;
  const { tokens, series, connect } = await served(t, tokensWith("old"));
  for (const token of [SHOP, BILLING]) await connect(token).put("a", "1");
  const { shop } = await series("written_bytes");
  tokens.set(tokensWith("new"));
  assert.deepEqual(await series("written_bytes"), { shop, new: 0 });
  await connect(SHOP).put("a", "1");
  assert.deepEqual(await series("requests"), { shop: 2, new: 0 });
});
