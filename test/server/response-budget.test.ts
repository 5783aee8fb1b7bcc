/** The common bound of responses, on real sockets whose clients do not read. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { describe, test } from "node:test";
import { createClient } from "../../epoxy-client/src/client.ts";
import { servedCluster } from "../support/served-cluster.ts";
import { until } from "../support/wait.ts";

const MIB = 2 ** 20;
const LARGE = "x".repeat(MIB);
/** The JSON of this value has six times its size, which is more than a socket buffers. */
const ESCAPED = "\x01".repeat(MIB);
const READ = "GET /v1/kv/escaped HTTP/1.1\r\nHost: localhost\r\nAccept: application/json\r\n\r\n";
const KEYS = ["large/1", "large/2", "large/3"];

async function served(t) {
  const limits = { responsesBytesMax: 16 * MIB };
  const { places } = await servedCluster(t, { tokens: [] }, { limits });
  const url = places[0].apiUrl;
  const client = createClient({ endpoints: [url] });
  t.after(() => client.close());
  for (const key of [...KEYS, "gone"]) await client.put(key, LARGE);
  await client.put("escaped", ESCAPED);
  await client.delete("gone");
  await client.put("small", "1");
  const send = async (method, path, body, headers = {}) => {
    const json = body === undefined ? {} : { "content-type": "application/json" };
    const init = { method, headers: { ...json, ...headers }, body: JSON.stringify(body) };
    const response = await fetch(url + path, init);
    return { status: response.status, headers: response.headers, text: await response.text() };
  };
  /** Sends pipelined requests, and reads no response. */
  const stall = async (request: string, count = 30) => {
    const socket = connect(new URL(url).port, "127.0.0.1").pause();
    t.after(() => socket.destroy());
    await once(socket, "connect");
    socket.write(request.repeat(count));
    // Until then a probe could take the room that these requests are to fill.
    await once(socket, "readable");
    return socket;
  };
  const stallReads = async () => {
    // The smallest responses that count take what the large ones leave.
    await client.put("filler", "f".repeat(64 * 1024));
    const fill = "GET /v1/kv/filler HTTP/1.1\r\nHost: localhost\r\n\r\n";
    const socket = await stall(READ.repeat(4) + fill.repeat(28), 1);
    await until(
      "reads are refused",
      async () => (await send("GET", "/v1/kv/filler")).status === 429,
    );
    return socket;
  };
  return { client, send, stall, stallReads };
}

describe("while clients leave large responses unread", () => {
  test("every route refuses a large read, and says when to retry", async (t) => {
    const { client, send, stallReads } = await served(t);
    const { instance } = await client.put("logged", LARGE);
    await client.put("controls", "\x01".repeat(60_000));
    const lease = await client.lease({ ttlMs: 60_000 });
    const names = Array.from({ length: 100 }, (_, i) => `${i}`.padEnd(1_000, "k"));
    await Promise.all(names.map((name) => client.put(name, "v", { lease })));
    await stallReads();
    for (const [method, path, body, headers] of [
      ["GET", "/v1/kv?prefix=large/"],
      ["GET", "/v1/kv?prefix=large/&read=local"],
      ["GET", "/v1/kv?prefix=large/&maxAgeMs=1000"],
      ["GET", "/v1/kv?prefix=large/&snapshot=true"],
      ["GET", "/v1/kv?prefix=large/&contains=x"],
      ["GET", "/v1/kv/large/1"],
      ["GET", "/v1/kv/large/1", undefined, { accept: "application/json" }],
      ["GET", "/v1/kv?prefix=controls"],
      ["GET", `/v1/instances/${instance}`],
      ["GET", `/v1/leases/${lease.id}`],
      ["GET", "/v1/history?key=large/1"],
      ["GET", "/v1/deletions?key=gone"],
      ["GET", "/gateway/collect?prefix=large/"],
      ["POST", "/v1/reads", { keys: KEYS }],
      ["POST", "/v1/proposals", { commands: [{ kind: "get", key: "large/1" }] }],
    ]) {
      const refused = await send(method, path, body, headers);
      assert.equal(refused.status, 429, path);
      assert.equal(JSON.parse(refused.text).error.reason, "responseLimit", path);
      assert.deepEqual(
        [refused.headers.get("retry-after"), refused.headers.get("etag")],
        ["1", null],
      );
    }
  });

  test("writes, renewals and small reads go on", async (t) => {
    const { client, send, stallReads } = await served(t);
    await stallReads();
    const lease = await client.lease({ ttlMs: 60_000 });
    await client.put("large/4", LARGE, { lease });
    assert.equal(await client.renewLease(lease.id), true);
    assert.equal((await client.get("small")).value, "1");
    for (const query of ["prefix=small", "prefix=large/&keysOnly=true", "countOnly=true"])
      assert.equal((await send("GET", `/v1/kv?${query}`)).status, 200, query);
    const failed = await send("PUT", "/v1/kv/large/1", "new", { "if-none-match": "*" });
    assert.deepEqual([failed.status, JSON.parse(failed.text).current], [412, LARGE]);
  });

  test("small reads that are multiplexed into a large response still succeed", async (t) => {
    const { client, stallReads } = await served(t);
    const value = "m".repeat(10_000);
    await client.put("medium", value);
    await stallReads();
    const found = await Promise.all(Array.from({ length: 100 }, () => client.get("medium")));
    assert.ok(found.every((each) => each.value === value));
  });

  test("a write whose result finds no room is not reported as refused, and its retry has the result", async (t) => {
    const { send, stall } = await served(t);
    const socket = await stall(
      "PUT /v1/kv/escaped HTTP/1.1\r\nHost: localhost\r\nIf-None-Match: *\r\nContent-Length: 0\r\n\r\n",
    );
    await until(
      "reads are refused",
      async () => (await send("GET", "/v1/kv/large/1")).status === 429,
    );
    const commands = [
      { kind: "add", key: "count", delta: 1 },
      ...KEYS.map((key) => ({ kind: "get", key })),
    ];
    const write = (id) => send("POST", "/v1/proposals", { commands }, { "idempotency-key": id });
    let applied = 0;
    await until("a result finds no room", async () => (await write(`${++applied}`)).status === 504);
    socket.destroy();
    await until("the retry has it", async () => (await write(`${applied}`)).status === 200);
    assert.equal((await send("GET", "/v1/kv/count")).text, `${applied}`);
  });
});

test("a closed connection frees the room of all its pipelined responses", async (t) => {
  const { send, stall } = await served(t);
  const status = async () => (await send("GET", "/v1/kv?prefix=large/")).status;
  for (let round = 0; round < 3; round++) {
    const socket = await stall(READ);
    await until("lists are refused", async () => (await status()) === 429);
    socket.destroy();
    await until("lists are served", async () => (await status()) === 200);
  }
});
