/**
 * Concurrent calls are multiplexed on shared HTTP requests, which the application cannot observe.
 */

import assert from "node:assert/strict";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import type { FastifyReply } from "fastify";
import { type Client, NothingHappened, RequestError } from "../../epoxy-client/src/client.ts";
import type { Runtime } from "../../epoxy-client/src/core/runtime.ts";
import type { ProposeInput } from "../../proposals/api.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { Secret } from "../../server/access/secret.ts";
import { fakeApp, fakeReplica, fakeReport } from "../server/fake-replica.ts";
import { steadyClient, steadyRuntime } from "../support/clients.ts";
import { until } from "../support/wait.ts";
import { startFront } from "./front.ts";

const writeToken = "write-token-0123456789";
const readToken = "read-token-0123456789";

type Held = (input: ProposeInput, key: string) => Promise<unknown> | undefined;

type Server = {
  /** What a proposal waits for, or fails with. */
  readonly before?: Held;
  /** Responds to multiplexed requests in place of the server. */
  readonly gate?: (reply: FastifyReply) => unknown;
  readonly joins?: boolean;
};

/** A server that records its HTTP requests. */
async function serve(
  t: TestContext,
  { before = () => undefined, gate = () => undefined, joins = true }: Server = {},
) {
  const now = { clusterId: "ours" };
  const replica = fakeReplica({ report: () => fakeReport(now) });
  const { propose } = replica;
  replica.propose = async (input) => {
    const [command] = input.commands;
    await before(input, command !== undefined && "key" in command ? command.key : "");
    return propose(input);
  };
  const tokens = [
    { scope: "read", token: new Secret(readToken) },
    { scope: "write", token: new Secret(writeToken) },
  ] as const;
  const { app } = fakeApp({ replica, tokens });
  const seen: string[] = [];
  app.server.prependListener("request", ({ method, url }) => seen.push(`${method} ${url}`));
  app.addHook("onRequest", async ({ url }, reply) =>
    url === "/v1/joined" ? gate(reply) : undefined,
  );
  if (!joins)
    app.addHook("onSend", async (_request, reply) => void reply.removeHeader("epoxy-joins"));
  await app.listen({ host: "127.0.0.1", port: 0 });
  t.after(() => app.close());
  return {
    app,
    replica,
    seen,
    now,
    url: `http://127.0.0.1:${(app.server.address() as AddressInfo).port}`,
  };
}

/** A client that has had a response, and so knows whether the server supports multiplexing. */
async function connect(
  t: TestContext,
  url: string,
  options: { token?: string; maxAttempts?: number; timeoutMs?: number } = {},
  runtime: Partial<Runtime> = {},
) {
  const client = steadyClient({ endpoints: [url], token: writeToken, ...options }, runtime);
  t.after(() => client.close());
  await client.get("none");
  return client;
}

const multiplexedOf = ({ seen }: { seen: readonly string[] }) =>
  seen.filter((each) => each === "POST /v1/joined").length;
const keys = (count: number, name = "k") => Array.from({ length: count }, (_, i) => `${name}/${i}`);

function outcomeOf(url: string, settled: PromiseSettledResult<unknown>): unknown {
  if (settled.status === "fulfilled") return settled.value;
  const { reason } = settled;
  assert.ok(reason instanceof RequestError || reason instanceof TypeError, String(reason));
  if (reason instanceof TypeError) return reason.message;
  const { name, code, status, message, details, response, endpoint } = reason;
  return {
    name,
    code,
    status,
    message: message.replace(url, "URL"),
    details,
    response,
    isHere: endpoint === url,
  };
}

const bytes = new Uint8Array([0xff, 0, 0x2f]);
const calls: readonly ((client: Client) => Promise<unknown>)[] = [
  (client) => client.put("a", "1"),
  (client) => client.put("b/b", "ü\n\0"),
  (client) => client.put(new Uint8Array([0xfe]), bytes),
  (client) => client.put("long/value", "x".repeat(100_000)),
  (client) => client.put("held", "2", { ifAbsent: true }),
  (client) => client.put("held/too", "2", { ifVersion: 7 }),
  (client) => client.put("k".repeat(1_025), "v"),
  (client) => client.put("too/large", new Uint8Array(1024 * 1024 + 1)),
  (client) => client.delete("held", { ifVersion: 9 }),
  (client) => client.delete("gone"),
  (client) => client.get("held"),
  (client) => client.get("held/too", { read: "local" }),
  (client) => client.get("absent", { mustExist: true }),
  (client) => client.get("large"),
  (client) => client.get("no/such"),
  (client) => client.get("held", { read: "dirty" as "local" }),
  (client) => client.get(bytes, { read: "optimistic" }),
  (client) => client.add("count", 5n),
  (client) =>
    client.txn({
      checks: [{ key: "held", expectOneOf: [null] }],
      commands: [{ kind: "delete", key: "held" }],
    }),
  (client) => client.checkAndSet("held", { expectOneOf: ["another"] }, null),
  (client) => client.propose([{ kind: "get", key: "held" }]),
  (client) => client.propose([]),
  (client) => client.put("keyed", "v", { idempotencyKey: "é" }),
  (client) => client.reserve("held", "me"),
  (client) => client.put("refused", "v"),
  (client) => client.put("unknown", "v"),
];

test("a multiplexed call has the same result or error as a separate request", async (t) => {
  const before: Held = async (_, key) => {
    if (key === "refused") throw new EpoxyError("noQuorum", "too few voters");
    if (key === "unknown") throw new EpoxyError("outcomeUnknown", "not known", { instance: 4097 });
  };
  const ended = await Promise.all(
    [true, false].map(async (joins) => {
      const server = await serve(t, { before, joins });
      const client = await connect(t, server.url, { maxAttempts: 1 });
      for (const key of ["held", "held/too"]) await client.put(key, "1");
      await client.put(bytes, bytes);
      await client.put("large", "x".repeat(200_000));
      const settled = await Promise.allSettled(calls.map((call) => call(client)));
      assert.equal(multiplexedOf(server) > 0, joins);
      return settled.map((each) => outcomeOf(server.url, each));
    }),
  );
  assert.equal(ended[0]?.length, calls.length);
  assert.deepEqual(ended[0], ended[1]);
});

test("multiplexes a hundred calls into a few requests, and sends a single call as an ordinary request", async (t) => {
  const server = await serve(t);
  const client = await connect(t, server.url);
  await client.put("lone", "v");
  assert.deepEqual(server.seen, ["GET /v1/kv/none", "POST /v1/proposals"]);
  const written = await Promise.all(keys(100).map((key) => client.put(key, `of ${key}`)));
  assert.equal(written.length, 100);
  const found = await Promise.all(keys(100).map((key) => client.get(key)));
  assert.deepEqual(
    found.map((each) => each?.value),
    keys(100).map((key) => `of ${key}`),
  );
  assert.ok(server.seen.length <= 8, server.seen.join(", "));
});

test("sends requests in call order, including those that are not multiplexed", async (t) => {
  const server = await serve(t);
  const client = await connect(t, server.url);
  const long = "x".repeat(20_000);
  for (let round = 0; round < 5; round++) {
    const [, , , listed] = await Promise.all([
      client.put("beside", "v"),
      client.put("same", "short"),
      client.put("same", long),
      client.list({ prefix: "same" }),
    ]);
    assert.equal((await client.get("same"))?.value, long);
    assert.equal(listed.entries.length, 1);
  }
  assert.equal(multiplexedOf(server), 5);
});

test("a slow key delays neither the calls in its request nor later ones", async (t) => {
  let release = () => {};
  const held = new Promise<void>((resolve) => {
    release = resolve;
  });
  const server = await serve(t, { before: (_, key) => (key === "slow/0" ? held : undefined) });
  const client = await connect(t, server.url);
  const others = Promise.all(keys(3, "beside").map((key) => client.put(key, "v")));
  const slow = client.put("slow/0", "v");
  await others;
  for (let round = 0; round < 3; round++)
    await Promise.all(keys(5, "later").map((key) => client.put(key, "v")));
  assert.equal(server.replica.state.has("slow/0" as never), false);
  release();
  assert.equal((await slow).version, 1);
});

test("a cancelled call disturbs no other, and the connection closes when no call waits any more", async (t) => {
  let release = () => {};
  const held = new Promise<void>((resolve) => {
    release = resolve;
  });
  const server = await serve(t, { before: () => held });
  t.after(release);
  const client = await connect(t, server.url, { maxAttempts: 1 });
  const abort = new AbortController();
  const first = client.put("first", "v");
  const aborted = client.put("aborted", "v", { signal: abort.signal });
  const late = client.put("late", "v", { timeoutMs: 300 });
  const kept = client.put("kept", "v");
  const lateEnds = assert.rejects(late, { name: "OutcomeUnknown", code: "timeout" });
  await until("the multiplexed request arrives", () => multiplexedOf(server) > 0);
  abort.abort();
  await assert.rejects(aborted, { name: "OutcomeUnknown", code: "aborted" });
  await lateEnds;
  release();
  assert.deepEqual([(await first).version, (await kept).version], [1, 1]);
});

test("a connection breaks in the middle of a response: completed calls keep their results, and the rest are retried under their keys", async (t) => {
  const sent = new Map<string, (string | null)[]>();
  let responded: Promise<unknown> | undefined;
  const server = await serve(t, {
    before: async ({ idempotencyKey }, key) => {
      const times = sent.get(key) ?? [];
      sent.set(key, [...times, idempotencyKey]);
      if (!key.startsWith("cut") || times.length > 0) return;
      await responded;
      server.app.server.closeAllConnections();
    },
  });
  const client = await connect(t, server.url);
  const requested = [...keys(5, "whole"), ...keys(3, "cut")];
  await client.put("a", "v");
  const writes = ["b", ...requested].map((key) => client.put(key, "v"));
  responded = Promise.all(writes.slice(0, -3));
  await Promise.all(writes);
  for (const key of requested) {
    const [first, ...again] = sent.get(key) ?? [];
    assert.match(first ?? "", /^[0-9a-f-]{36}$/);
    assert.deepEqual(again, key.startsWith("cut") ? [first] : [], key);
  }
});

for (const status of [401, 403, 404, 405, 413]) {
  test(`behind a gateway that responds to multiplexed requests with ${status}, no call fails, and multiplexing is tried again later`, async (t) => {
    let isOpen = false;
    const server = await serve(t, {
      gate: (reply) => (isOpen ? undefined : reply.code(status).send("<html>")),
    });
    let nowMs = 0;
    const client = await connect(t, server.url, { maxAttempts: 1 }, { nowMs: () => nowMs });
    const sendAll = () => Promise.all(keys(5).map((key) => client.put(key, "v")));
    for (let round = 0; round < 3; round++) await sendAll();
    assert.equal(multiplexedOf(server), 1);
    isOpen = true;
    nowMs = 6_000;
    await sendAll();
    assert.equal(multiplexedOf(server), 2);
  });
}

test("multiplexes calls while an application's test mocks the timers", async (t) => {
  const server = await serve(t);
  const client = await connect(t, server.url);
  t.mock.timers.enable({ apis: ["setImmediate"] });
  const written = await Promise.all(keys(5).map((key) => client.put(key, "v")));
  assert.equal(written.length, 5);
  assert.equal(multiplexedOf(server), 1);
});

test("a server that does not offer multiplexing gets no such request", async (t) => {
  const server = await serve(t, { joins: false });
  const client = await connect(t, server.url);
  for (let round = 0; round < 2; round++)
    await Promise.all(keys(10).map((key) => client.put(key, "v")));
  assert.equal(multiplexedOf(server), 0);
});

test("a proxy that buffers the whole response only adds latency", async (t) => {
  const { url, seen, replica } = await startFront(t);
  const client = steadyClient({ endpoints: [url] });
  t.after(() => client.close());
  await client.get("none");
  await Promise.all(keys(20).map((key) => client.put(key, "v")));
  assert.equal(replica.state.size, 20);
  assert.ok(seen.length < 5);
});

test("no call trusts a response that is not the server's", async (t) => {
  const server = await serve(t, {
    gate: (reply) => reply.send({ version: 7, instance: "1.7", results: [{ ok: true }] }),
  });
  const client = await connect(t, server.url);
  const written = await Promise.all(keys(5).map((key) => client.put(key, "v")));
  assert.deepEqual(
    written.map(({ version }) => version),
    [1, 1, 1, 1, 1],
  );
});

test("a refused call backs off and is retried, and the others complete", async (t) => {
  let refusals = 0;
  const before: Held = async (_, key) => {
    if (key === "busy/0" && refusals++ === 0)
      throw new EpoxyError("overloaded", "too much", { retryAfterSeconds: 1 });
  };
  const server = await serve(t, { before });
  const client = await connect(t, server.url);
  const startMs = steadyRuntime.nowMs();
  const others = Promise.all(keys(5).map((key) => client.put(key, "v")));
  const busy = client.put("busy/0", "v");
  await others;
  assert.equal(server.replica.state.has("busy/0" as never), false);
  assert.equal((await busy).version, 1);
  assert.ok(steadyRuntime.nowMs() - startMs >= 1_000);
});

test("a token of scope read reads, and its writes are refused one by one", async (t) => {
  const server = await serve(t);
  const client = await connect(t, server.url, { token: readToken });
  const reads = Promise.all(keys(5).map((key) => client.get(key)));
  for (const write of keys(5).map((key) => client.put(key, "v")))
    await assert.rejects(write, { name: "NothingHappened", code: "forbidden" });
  assert.deepEqual(await reads, [null, null, null, null, null]);
  assert.ok(multiplexedOf(server) > 0);
});

test("a server that now belongs to another cluster gets nothing", async (t) => {
  const server = await serve(t);
  const client = await connect(t, server.url);
  server.now.clusterId = "restored";
  const ended = await Promise.allSettled(keys(5).map((key) => client.put(key, "v")));
  for (const each of ended) {
    assert.ok(each.status === "rejected" && each.reason instanceof NothingHappened);
    assert.equal(each.reason.code, "otherCluster");
  }
  assert.ok(multiplexedOf(server) > 0);
  assert.equal(server.replica.proposed.length, 0);
});

test("stops multiplexing the reads of a large value", async (t) => {
  const server = await serve(t);
  const client = await connect(t, server.url);
  await client.put("large", "x".repeat(100_000));
  const readAll = async () => {
    const found = await Promise.all([client.get("none"), client.get("small"), client.get("large")]);
    assert.equal(found[2]?.value?.toString().length, 100_000);
  };
  await readAll();
  server.seen.length = 0;
  await readAll();
  assert.deepEqual(server.seen.sort(), ["GET /v1/kv/large", "GET /v1/kv/none", "POST /v1/joined"]);
});

test("multiplexes reads again once the value is small", async (t) => {
  const server = await serve(t);
  const client = await connect(t, server.url);
  await client.put("changes", "x".repeat(100_000));
  await client.get("changes");
  await client.put("changes", "x");
  await client.get("changes");
  server.seen.length = 0;
  await Promise.all(["none", "changes", "small"].map((key) => client.get(key)));
  assert.deepEqual(server.seen.sort(), ["GET /v1/kv/none", "POST /v1/joined"]);
});

test("refused writes leave no copy of their values behind", async (t) => {
  const server = await serve(t);
  const client = await connect(t, server.url);
  await client.put("doc", "x".repeat(500_000));
  setFlagsFromString("--expose-gc");
  const collect = runInNewContext("gc") as () => void;
  const heldBytes = () => {
    collect();
    return process.memoryUsage().heapUsed;
  };
  const atFirst = heldBytes();
  for (let i = 0; i < 20; i++)
    await assert.rejects(client.put("doc", `${i}`.padEnd(500_000), { ifVersion: 9 }), {
      status: 412,
    });
  const more = heldBytes() - atFirst;
  assert.ok(more < 10_000_000, `${more} bytes more are held`);
});

test("sends the same idempotency key with and without multiplexing", async (t) => {
  const server = await serve(t);
  const client = await connect(t, server.url);
  const given = [" order 17 ", 17 as unknown as string];
  for (const idempotencyKey of given) await client.put("a", "v", { idempotencyKey });
  await Promise.all([
    client.get("none"),
    ...given.map((idempotencyKey) => client.put("a", "v", { idempotencyKey })),
  ]);
  assert.ok(multiplexedOf(server) > 0);
  assert.deepEqual(
    server.replica.proposed.map(({ idempotencyKey }) => idempotencyKey),
    ["order 17", "17", "order 17", "17"],
  );
});

const open: readonly {
  readonly name: string;
  readonly ask: (client: Client) => readonly Promise<unknown>[];
}[] = [
  { name: "many calls", ask: (client) => keys(10).map((key) => client.put(key, "v")) },
  { name: "two calls", ask: (client) => keys(2).map((key) => client.put(key, "v")) },
  {
    name: "a large read among small ones",
    ask: (client) => ["none", "small", "large"].map((key) => client.get(key)),
  },
];
for (const { name, ask: send } of open) {
  test(`close waits for calls in flight: ${name}`, async (t) => {
    const server = await serve(t);
    server.replica.state.set("large" as never, { value: Buffer.alloc(100_000, "x"), version: 1 });
    const client = await connect(t, server.url);
    const requested = Promise.all(send(client));
    // By then every call has queued its request.
    for (let ticks = 0; ticks < 10; ticks++) await null;
    const closed = client.close();
    await assert.rejects(client.get("later"), { name: "NothingHappened", code: "closed" });
    await Promise.all([requested, closed]);
  });
}
