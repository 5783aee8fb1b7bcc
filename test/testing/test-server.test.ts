/** `startTestServer`. One file has all quick cases, so that its thread is loaded once. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { after, before, describe, type TestContext, test } from "node:test";
import { createClient } from "../../epoxy-client/src/client.ts";
import "../../examples/reservations/service.test.ts";
import { startTestServer, type TestServer } from "../../server/test-server/index.ts";
import { apiAt, bodyOf, errorCodeOf } from "../support/api.ts";
import { hangTimeoutMs } from "../support/wait.ts";
import { describeContract } from "./contract.ts";

const HOUR_MS = 3_600_000;
const WEEK_MS = 7 * 24 * HOUR_MS;
const unknown = { name: "OutcomeUnknown", code: "outcomeUnknown" };

describe("one server", () => {
  let server: TestServer;
  before(async () => {
    server = await startTestServer();
  });
  after(() => server.close());
  describeContract("the test server", () => ({
    url: server.url,
    expire: (ttlMs) => server.advanceTime(ttlMs),
  }));
});

async function started(t: TestContext) {
  const server = await startTestServer();
  const client = createClient({ endpoints: [server.url], timeoutMs: hangTimeoutMs });
  t.after(() => client.close().then(server.close));
  const read = async (key: string) => (await client.get(key))?.value ?? null;
  return { server, client, read, api: apiAt(server.url) };
}

describe("a test server", () => {
  test("shares neither data, time nor faults with one that starts beside it", async (t) => {
    const [a, b] = await Promise.all([started(t), started(t)]);
    await a.server.loseNextResponse();
    await b.client.put("k", "b", { ttlMs: HOUR_MS });
    await a.server.advanceTime(HOUR_MS);
    assert.deepEqual([await a.read("k"), await b.read("k")], [null, "b"]);
  });

  test("purges tombstones, as a new cluster does", async (t) => {
    const { client } = await started(t);
    assert.equal((await client.cluster()).forgetsDeletedKeys, true);
  });

  test("is ready at once, and accepts any token", async (t) => {
    const { api } = await started(t);
    assert.equal((await api.request("GET", "/readyz")).status, 200);
    const headers = { "idempotency-key": "first", authorization: "Bearer anything" };
    assert.equal((await api.put("k", "v", { headers })).status, 200);
  });

  test("starts, serves and closes under fake timers", async (t) => {
    t.mock.timers.enable();
    const server = await startTestServer();
    try {
      const api = apiAt(server.url);
      await api.put("k", "v");
      await server.advanceTime(1);
      assert.equal(await api.value("k"), "v");
    } finally {
      await server[Symbol.asyncDispose]();
    }
  });

  test("serves the client under the fake timers that the guide allows", async (t) => {
    t.mock.timers.enable({ apis: ["setTimeout", "Date"] });
    const { client, read } = await started(t);
    await client.put("k", "v");
    assert.equal(await read("k"), "v");
  });

  test("ends an open watch when it closes, and then refuses its controls", async (t) => {
    const { server } = await started(t);
    const { body } = await fetch(`${server.url}/v1/watch`);
    const reading = assert.rejects(body.pipeTo(new WritableStream()));
    await Promise.all([server.close(), server.close(), reading]);
    await assert.rejects(server.advanceTime(1), /^Error: advanceTime: the test server .* closed$/);
  });

  test("says that its port is taken", async (t) => {
    const port = Number(new URL((await started(t)).server.url).port);
    await assert.rejects(startTestServer({ port }), /cannot listen .* EADDRINUSE/);
  });

  test("refuses a membership change, and names the alternative", async (t) => {
    const { api } = await started(t);
    const response = await api.request("DELETE", "/v1/cluster/replicas/1");
    assert.match(bodyOf(response, 400).error.message, /epoxy dev without --memory/);
  });

  test("refuses bad arguments, and changes nothing", async (t) => {
    const { server, client, read } = await started(t);
    await client.put("k", "v", { ttlMs: HOUR_MS });
    const keep = (...leases) => server.advanceTime(HOUR_MS, { keep: leases });
    for (const [call, message] of [
      [() => startTestServer({ port: 70_000 }), /^startTestServer: port must be an integer/],
      [() => startTestServer({ prot: 1 }), /not known: .*port/],
      [() => server.advanceTime("1h"), /^advanceTime: ms must be a number/],
      [() => server.advanceTime(-1), /ms must be/],
      [() => server.advanceTime(Number.POSITIVE_INFINITY), /ms must be/],
      [() => server.advanceTime(HOUR_MS, { kep: [] }), /not known: .*keep/],
      [() => keep(null), /keep\[0\] must be/],
      [() => keep("0".repeat(32)), /cannot be kept/],
      [() => server.loseNextResponse("k"), /must be an object/],
      [() => server.loseNextResponse({ executed: "no" }), /executed must be true or false/],
    ])
      await assert.rejects(call, { name: "TypeError", message });
    await client.put("other", "v");
    assert.equal(await read("k"), "v");
  });

  test("refuses a page of another site that calls a control", async (t) => {
    const { api } = await started(t);
    const headers = { origin: "https://example.com", "sec-fetch-site": "cross-site" };
    const response = await api.request("POST", "/testing/lose-next-response", { headers });
    assert.equal(errorCodeOf(response, 403), "forbidden");
  });
});

describe("advanceTime", () => {
  test("adds up, and expires each lease at its own TTL, up to the longest", async (t) => {
    const { server, client, read } = await started(t);
    await client.put("hour", "v", { ttlMs: HOUR_MS });
    await client.put("week", "v", { ttlMs: WEEK_MS });
    await client.put("permanent", "v");
    const afterAdvance = async (ms: number) => {
      await server.advanceTime(ms);
      return Promise.all(["hour", "week", "permanent"].map(read));
    };
    assert.deepEqual(await afterAdvance(HOUR_MS / 2), ["v", "v", "v"]);
    assert.deepEqual(await afterAdvance(HOUR_MS / 2), [null, "v", "v"]);
    assert.deepEqual(await afterAdvance(WEEK_MS - HOUR_MS), [null, null, "v"]);
  });

  test("counts from the last renewal", async (t) => {
    const { server, client } = await started(t);
    const { id } = await client.lease({ ttlMs: HOUR_MS });
    for (let i = 0; i < 3; i++) {
      await server.advanceTime(HOUR_MS / 2);
      assert.equal(await client.renewLease(id), true);
    }
    await server.advanceTime(HOUR_MS);
    assert.equal(await client.renewLease(id), false);
  });

  test("expires more leases than one batch has", async (t) => {
    const { server, client } = await started(t);
    const keys = Array.from({ length: 150 }, (_, i) => `k${i}`);
    await Promise.all(keys.map((key) => client.put(key, "v", { ttlMs: HOUR_MS })));
    await server.advanceTime(HOUR_MS);
    assert.deepEqual((await client.list()).entries, []);
  });

  test("takes a lock from its holder, unless its lease is kept", async (t) => {
    const { server, client, read } = await started(t);
    const locking = client.lock("job", { ttlMs: HOUR_MS }, async ({ lease, signal }) => {
      const lost = once(signal, "abort");
      await server.advanceTime(WEEK_MS, { keep: [lease] });
      await server.advanceTime(WEEK_MS, { keep: [lease.id] });
      assert.equal((await client.get("job")).lease, lease.id);
      await server.advanceTime(HOUR_MS);
      assert.equal(await read("job"), null);
      await lost;
    });
    await assert.rejects(locking, { why: "deleted" });
  });
});

describe("loseNextResponse", () => {
  const writes = {
    put: (client, options) => client.put("k", "1", options),
    "put with a TTL": (client, options) => client.put("k", "1", { ...options, ttlMs: HOUR_MS }),
    add: (client, options) => client.add("k", 1, options),
    txn: (client, options) =>
      client.txn({ checks: [], commands: [{ kind: "set", key: "k", value: "1" }] }, options),
  };
  for (const [name, write] of Object.entries(writes))
    test(`reaches the caller of ${name}, whose retry applies once`, async (t) => {
      for (const executed of [true, false]) {
        const { server, client, read } = await started(t);
        await server.loseNextResponse({ executed });
        await assert.rejects(write(client, { idempotencyKey: "mine" }), unknown);
        assert.equal(await read("k"), executed ? "1" : null);
        await write(client, { idempotencyKey: "mine" });
        assert.equal((await client.get("k")).version, 1);

        await server.loseNextResponse({ executed });
        await assert.rejects(write(client, {}), unknown);
        assert.equal((await client.get("k")).version, executed ? 2 : 1);
      }
    });

  test("skips reads and lease requests, and affects one write for each call", async (t) => {
    const { server, client } = await started(t);
    await Promise.all([server.loseNextResponse(), server.loseNextResponse()]);
    await client.propose([{ kind: "get", key: "k" }]);
    const lease = await client.lease();
    await client.renewLease(lease.id);
    await lease.revoke();
    const updating = client.update("k", () => "v");
    await assert.rejects(updating, unknown);
    await assert.rejects(client.delete("k"), unknown);
    assert.equal((await client.put("k", "v")).version, 3);
  });

  test("hits only the write with its prefix among multiplexed ones", async (t) => {
    const { server, client } = await started(t);
    await client.get("k");
    await server.loseNextResponse({ prefix: "zürich/" });
    const keys = ["paris/1", "zürich/1", "tokyo/1"];
    const results = await Promise.allSettled(keys.map((key) => client.put(key, "v")));
    assert.deepEqual(
      results.map(({ reason }) => reason?.name),
      [undefined, "OutcomeUnknown", undefined],
    );
  });

  test("does not keep a lock from being acquired", async (t) => {
    const { server, client } = await started(t);
    for (const executed of [true, false]) {
      await server.loseNextResponse({ executed });
      assert.equal(await client.lock("job", { ttlMs: HOUR_MS }, async () => "done"), "done");
    }
  });
});
