/** The search in values of `GET /v1/kv`, of the console, and of `epoxy list --contains`. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { encodeConsulValue } from "../../lib/input/consul-value.ts";
import { Secret } from "../../server/access/secret.ts";
import { runCli } from "../cli/api-stub.ts";
import { steadyClient, virtualClient } from "../support/clients.ts";
import { adminToken, testServer } from "../support/served-cluster.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

/** 2,500 keys below `n/`. Every thousandth has the text `needle`. */
async function fill(client) {
  for (let at = 0; at < 2_500; at += 500)
    await client.propose(
      Array.from({ length: 500 }, (_, i) => ({
        kind: "set",
        key: `n/${10_000 + at + i}`,
        value: (at + i) % 1_000 === 7 ? "a needle" : "hay",
      })),
    );
}

async function serve(t, deps = {}, options = {}) {
  const { servers, urlOf } = await virtualDatacenters(t, deps, undefined, options);
  const get = (url, token = adminToken) =>
    servers[0].app.inject({ url, headers: { authorization: `Bearer ${token}` } });
  return { client: virtualClient(t, { endpoints: [urlOf(1)], token: adminToken }), get };
}

async function pagesOf(get, url) {
  const pages = [];
  for (let cursor = ""; cursor !== null; cursor = pages.at(-1).cursor)
    pages.push((await get(`${url}&cursor=${cursor}`)).json());
  return pages;
}

test("each request searches one page of keys, whatever its limit, and says how many", async (t) => {
  const { client, get } = await serve(t);
  await fill(client);
  const search = async (query) =>
    (await pagesOf(get, `/v1/kv?${query}`)).map(({ entries, searched }) => [
      searched,
      ...entries.map(({ key }) => key),
    ]);
  assert.deepEqual(await search("contains=needle"), [
    [1_000, "n/10007"],
    [1_000, "n/11007"],
    [500, "n/12007"],
  ]);
  assert.deepEqual(await search("contains=needle&limit=1"), [
    [8, "n/10007"],
    [1_000, "n/11007"],
    [1_000, "n/12007"],
    [492],
  ]);
  assert.equal(await client.count({ contains: "hay", read: "linearizable" }), 2_497);
  const inConsole = await pagesOf(get, "/console/keys?prefix=n/&contains=needle");
  assert.deepEqual(
    inConsole.map(({ rows, scanned }) => [scanned, rows[0].key, rows[0].valueBytes]),
    [
      [1_000, "n/10007", 8],
      [1_000, "n/11007", 8],
      [500, "n/12007", 8],
    ],
  );
});

test("a request searches no more bytes than a page has", async (t) => {
  const { client, get } = await serve(t, {}, { limits: { pageBytesMax: 100_000 } });
  for (let i = 0; i < 5; i++) await client.put(`${i}`, "x".repeat(40_000));
  assert.deepEqual(
    (await pagesOf(get, "/v1/kv?contains=y")).map(({ searched }) => searched),
    [2, 2, 1],
  );
});

test("the text is exact bytes, and Consul's header is not searched", async (t) => {
  const { client } = await serve(t);
  await client.put("binary", Uint8Array.of(1, 0xff, 0, 2));
  await client.put(
    "flagged",
    encodeConsulValue({ value: Buffer.from("Zürich"), flags: 1n, lockIndex: 0, session: null }),
  );
  await client.put("pattern", "a.*b+c");
  const find = async (contains) =>
    (await client.list({ contains, keysOnly: true })).entries.map(({ key }) => key).join();
  const found = await Promise.all(
    [Uint8Array.of(0xff, 0), "Zü", "zü", "consul", ".*b+", "binary"].map(find),
  );
  assert.deepEqual(found, ["binary", "flagged", "", "", "pattern", ""]);
});

test("a search that is too long, empty, combined with folders or outside the token's prefix is refused", async (t) => {
  const { get } = await serve(t, {
    tokens: [{ scope: "read", token: new Secret(adminToken), prefix: "n/" }],
  });
  const queries = ["x".repeat(200), "x".repeat(201), "", "x&delimiter=/", "x&tombstones=true"].map(
    (text) => `/v1/kv?prefix=n/&contains=${text}`,
  );
  const responses = await Promise.all(
    [...queries, "/v1/kv?contains=x", "/console/keys?contains=x"].map((url) => get(url)),
  );
  assert.deepEqual(
    responses.map(({ statusCode }) => statusCode),
    [200, 400, 400, 400, 400, 403, 403],
  );
});

test("epoxy list --contains prints the matches of all pages, up to --limit", async (t) => {
  const { url } = await testServer(t);
  const client = steadyClient({ endpoints: [url] });
  t.after(() => client.close());
  await fill(client);
  const run = async (...args) =>
    (await runCli(["list", "n/", "--contains", "needle", ...args, "--api", url])).stdout;
  assert.equal(await run("--keys-only"), "n/10007\nn/11007\nn/12007\n");
  assert.equal(await run("--limit", "2"), "n/10007\t1\ta needle\nn/11007\t1\ta needle\n");
  assert.equal(await run("--count-only"), "3\n");
});
