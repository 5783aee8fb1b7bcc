/**
 * Large responses leave turns of the event loop to votes. The work of a turn is counted in
 * serialized characters, and not in time.
 */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { CHUNK_BYTES, jsonChunks } from "../../server/http/large-json.ts";
import { virtualClient } from "../support/clients.ts";
import { set } from "../support/virtual-cluster.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

test("the chunks have the text of JSON.stringify", async () => {
  const json = {
    absent: undefined,
    'a"': [1, null, undefined, [], {}],
    large: "😀".repeat(CHUNK_BYTES / 2),
    last: { is: false, text: "\0" },
  };
  const chunks: Buffer[] = [];
  for await (const chunk of jsonChunks(json)) chunks.push(chunk);
  assert.equal(chunks.length, 2);
  assert.ok(Buffer.concat(chunks).toString() === JSON.stringify(json));
});

async function assertChunked(
  t: TestContext,
  name: string,
  work: () => Promise<unknown>,
): Promise<void> {
  const { stringify } = JSON;
  let inTurn = 0;
  let most = 0;
  let total = 0;
  const { mock } = t.mock.method(JSON, "stringify", (...args) => {
    const text = stringify(...args);
    if (inTurn === 0) setImmediate(() => (inTurn = 0));
    inTurn += text?.length ?? 0;
    total += text?.length ?? 0;
    most = Math.max(most, inTurn);
    return text;
  });
  await work().finally(() => mock.restore());
  assert.ok(
    total > 5 * CHUNK_BYTES && most < 3 * CHUNK_BYTES,
    `${name}: ${most} of ${total} characters in one turn`,
  );
}

test("no route serializes a page of large values in one turn", async (t) => {
  const { cluster, servers, urlOf } = await virtualDatacenters(t);
  const keys = [..."abcdef"].map((name) => `large/${name}`);
  const value = "\0".repeat(180_000);
  const propose = (commands) =>
    cluster.replica(1).propose({ commands, idempotencyKey: null, timeoutMs: 10_000 });
  for (const names of [keys, keys.map(() => "rewritten")])
    await propose(names.map((key) => set(key, value)));
  const request = async (url: string, payload?: object) => {
    const response = await servers[0].app.inject({
      method: payload ? "POST" : "GET",
      url,
      payload,
    });
    assert.match(response.headers["content-type"], /json/);
    assert.equal(response.json().error, undefined);
  };
  const check = (url: string, payload?: object) =>
    assertChunked(t, url, () => request(url, payload));
  const body = {
    commands: [{ kind: "add", key: "n", delta: 1 }, ...keys.map((key) => ({ kind: "get", key }))],
  };
  await check("/v1/proposals", body);
  await check("/v1/joined", { requests: [{ method: "POST", path: "/v1/proposals", body }] });
  await check("/v1/reads", { keys });
  await check("/v1/kv?prefix=large/&snapshot=true");
  await check("/gateway/collect?prefix=large/");
  await check("/v1/history?key=rewritten");
  await assertChunked(t, "concurrent lists", () =>
    Promise.all([1, 2, 3].map(() => request("/v1/kv?prefix=large/"))),
  );

  const watch = virtualClient(t, { endpoints: [urlOf(1)] }).watch({
    previous: true,
    gapFirst: true,
  });
  await watch.next();
  await assertChunked(t, "a watch", async () => {
    await propose(keys.map((key) => ({ kind: "set", key, value: null })));
    for (const key of keys) assert.equal((await watch.next()).value.data.key, key);
  });
  await watch.return(undefined);
  await check("/v1/deletions");
});
