/** Multiplexing, POST /v1/joined: several requests in one, each handled as if it came alone. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { type IncomingMessage, maxHeaderSize, request } from "node:http";
import type { AddressInfo } from "node:net";
import { createInterface } from "node:readline";
import { describe, type TestContext, test } from "node:test";
import type { FastifyInstance } from "fastify";
import { pino } from "pino";
import type { ProposeInput } from "../../proposals/api.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import type { Key } from "../../protocol/types.ts";
import { Secret } from "../../server/access/secret.ts";
import { closeGracefully } from "../../server/http/closing.ts";
import { createMetrics } from "../../server/telemetry/metrics.ts";
import { steadyClock } from "../support/steady-clock.ts";
import { fakeApp, fakeReplica, fakeReport } from "./fake-replica.ts";

const trace = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";
type Headers = Record<string, string>;
type One = {
  method: "GET" | "PUT" | "DELETE" | "POST";
  path: string;
  headers?: Headers;
  body?: object | string;
};
type Line = {
  request: number;
  status: number;
  retryAfter?: number;
  body: { error: { code: string; message: string }; current?: string };
};

const post = (requests: readonly unknown[], headers: Headers = {}) =>
  ({ method: "POST", url: "/v1/joined", headers, payload: { requests } }) as const;
const put = (key: string, headers: Headers = {}): One => ({
  method: "PUT",
  path: `/v1/kv/${key}`,
  headers,
  body: "v",
});
const get = (key: string): One => ({ method: "GET", path: `/v1/kv/${key}` });
const lineOf = (text: string): Line => JSON.parse(text);
const linesOf = ({ body }: { body: string }) =>
  body
    .trimEnd()
    .split("\n")
    .map(lineOf)
    .sort((a, b) => a.request - b.request);

async function sendAlone(app: FastifyInstance, { method, path, headers = {}, body }: One) {
  const payload =
    typeof body === "object" && "base64" in body
      ? Buffer.from(String(body.base64), "base64")
      : body;
  const sent = {
    method,
    url: path,
    headers: { accept: "application/json", ...headers },
    ...(payload === undefined ? {} : { payload }),
  };
  const response = await app.inject(sent);
  const retryAfter = response.headers["retry-after"];
  return {
    status: response.statusCode,
    ...(retryAfter === undefined ? {} : { retryAfter: Number(retryAfter) }),
    body: response.json(),
  };
}

test("each request has the response that it would have alone", async (t) => {
  const replica = fakeReplica();
  const { propose } = replica;
  replica.propose = async (input) => {
    if (keyOf(input) === "busy")
      throw new EpoxyError("overloaded", "too much", { retryAfterSeconds: 3 });
    return propose(input);
  };
  const { app } = fakeApp({ replica });
  const { app: other } = fakeApp();
  t.after(() => Promise.all([app.close(), other.close()]));
  const commands = [
    { kind: "set", key: "p", value: "1" },
    { kind: "get", key: "p" },
  ];
  const requests: One[] = [
    put("a"),
    { method: "PUT", path: "/v1/kv/%FF%2F", headers: {}, body: { base64: "/wA=" } },
    { method: "GET", path: "/v1/kv/absent?read=local" },
    put("b", { "If-None-Match": "*", "idempotency-key": "k1" }),
    put("c", { "if-match": '"7"' }),
    { method: "DELETE", path: "/v1/kv/d" },
    { method: "POST", path: "/v1/proposals", body: { commands } },
    { method: "POST", path: "/v1/proposals", body: { commands: [] } },
    { method: "POST", path: "/v1/reads", body: { keys: ["none", "absent"] } },
    put("e", { "epoxy-timeout-ms": "0" }),
    put("k".repeat(1_025)),
    { method: "GET", path: "/v1/kv/a?raed=local" },
  ];
  const response = await app.inject(post([...requests, put("busy")]));
  assert.equal(response.headers["content-type"], "application/x-ndjson");
  const lines = linesOf(response);
  const expected: object[] = [];
  for (const one of requests) expected.push(await sendAlone(other, one));
  assert.deepEqual(
    lines.slice(0, -1),
    expected.map((one, request) => ({ request, ...one })),
  );
  const { status, retryAfter, body } = lines.at(-1) as Line;
  assert.deepEqual([status, retryAfter, body.error.code], [429, 3, "overloaded"]);
});

describe("refused", () => {
  const cases = [
    { name: "no list", payload: {}, says: /^requests must be a list/ },
    {
      name: "an empty list",
      payload: { requests: [] },
      says: /^requests must be a list of 1 to 64 requests; there are 0/,
    },
    {
      name: "too many",
      payload: { requests: Array(fixedLimits.multiplexedMax + 1).fill(put("a")) },
      says: /there are 65/,
    },
  ];
  for (const { name, payload, says } of cases) {
    test(name, async (t) => {
      const { app } = fakeApp();
      t.after(() => app.close());
      const response = await app.inject({ method: "POST", url: "/v1/joined", payload });
      assert.equal(response.statusCode, 400);
      assert.match(response.json().error.message, says);
    });
  }

  test("an invalid request does not fail the others", async (t) => {
    const { app, replica } = fakeApp();
    t.after(() => app.close());
    const wrong = [
      {
        says: /^requests\[0\] must be one of GET \/v1\/kv\/\*, /,
        one: { method: "GET", path: "/v1/cluster" },
      },
      {
        says: /^requests\[1\] must be one of/,
        one: { method: "POST", path: "/v1/joined", body: { requests: [put("a")] } },
      },
      {
        says: /^requests\[2\]\.headers must be an object of texts/,
        one: { ...put("a"), headers: { "if-match": 7 } },
      },
      {
        says: /^requests\[3\] has a field that is not known: "url"/,
        one: { method: "GET", url: "/v1/kv/a" },
      },
      { says: /^requests\[4\] must be an object/, one: null },
      {
        says: /^the body must be the value; to delete the key, use DELETE/,
        one: { ...put("a"), body: null },
      },
      { says: /^the body must be a string/, one: { method: "PUT", path: "/v1/kv/a" } },
      {
        says: /^this server is in another cluster/,
        one: put("a", { "Epoxy-Cluster": "restored" }),
        status: 421,
      },
      { says: /^requests\[8\] must be one of/, one: { ...put("a"), method: ["PUT"] } },
      { says: /^requests\[9\] must be one of/, one: { ...put("a"), method: { toString: 1 } } },
    ];
    const lines = linesOf(await app.inject(post([...wrong.map(({ one }) => one), put("right")])));
    for (const [at, { says, status = 400 }] of wrong.entries()) {
      assert.equal(lines[at]?.status, status);
      assert.match(lines[at]?.body.error.message ?? "", says);
    }
    assert.equal(lines.at(-1)?.status, 200);
    assert.deepEqual([...replica.state.keys()], ["right"]);
  });
});

test("each request has the limit of a plain one on its path and headers", async (t) => {
  const { app, replica } = fakeApp();
  t.after(() => app.close());
  const url = await app.listen({ host: "127.0.0.1", port: 0 });
  const padded = (bytes: number): One[] => [
    { ...get("a"), headers: { "if-none-match": `"1",${" ".repeat(bytes)}x` } },
    get(`a?${"&".repeat(bytes)}`),
    put(`${bytes}`, { ["x".repeat(bytes / 2)]: "1", other: "x".repeat(bytes / 2) }),
  ];
  const requests = [...padded(maxHeaderSize - 1_000), ...padded(maxHeaderSize)];
  const plain: number[] = [];
  for (const { method, path, headers } of requests)
    plain.push((await fetch(`${url}${path}`, { method, headers })).status);
  assert.deepEqual(plain, [404, 404, 200, 413, 413, 413]);
  assert.deepEqual(
    linesOf(await app.inject(post(requests))).map(({ status }) => status),
    plain,
  );
  assert.deepEqual([...replica.state.keys()], [`${maxHeaderSize - 1_000}`]);
});

test("a token has the same permissions for multiplexed requests as for each alone", async (t) => {
  const tokens = (["read", "write"] as const).map((scope) => ({
    scope,
    token: new Secret(`${scope}-token-0123456789`),
  }));
  const { app } = fakeApp({ tokens });
  t.after(() => app.close());
  const statuses = async (token: string) => {
    const response = await app.inject(
      post([put("a"), get("none")], { authorization: `Bearer ${token}` }),
    );
    return response.statusCode === 200
      ? linesOf(response).map(({ status }) => status)
      : response.statusCode;
  };
  assert.deepEqual(await statuses("read-token-0123456789"), [403, 404]);
  assert.deepEqual(await statuses("write-token-0123456789"), [200, 404]);
  assert.equal(await statuses("no-token-0123456789"), 401);
});

function keyOf({ commands: [command] }: ProposeInput): string {
  return command !== undefined && "key" in command ? command.key : "";
}

/** Sends to a listening server. `next` is the next line of its response. */
async function open(app: FastifyInstance, requests: readonly One[]) {
  const { port } = app.server.address() as AddressInfo;
  const outgoing = request({
    port,
    method: "POST",
    path: "/v1/joined",
    headers: { "content-type": "application/json" },
  });
  outgoing.end(JSON.stringify({ requests }));
  const [incoming] = (await once(outgoing, "response")) as [IncomingMessage];
  const lines = createInterface({ input: incoming })[Symbol.asyncIterator]();
  return { incoming, next: async () => lineOf((await lines.next()).value) };
}

/** A listening server that holds back the proposals for the key `slow`. */
async function holding(t: TestContext, change: Parameters<typeof fakeApp>[0] = {}) {
  let release = () => {};
  const held = new Promise<void>((resolve) => {
    release = resolve;
  });
  const replica = fakeReplica();
  const { propose } = replica;
  replica.propose = async (input) => {
    if (keyOf(input) === "slow") await held;
    return propose(input);
  };
  const { app } = fakeApp({ replica, ...change });
  t.after(() => app.close());
  await app.listen({ host: "127.0.0.1", port: 0 });
  return { app, release };
}

test("a slow request holds up no other, and a closing server still responds to it", async (t) => {
  const { app, release } = await holding(t);
  const { next, incoming } = await open(app, [put("slow"), put("a"), put("b")]);
  assert.deepEqual([(await next()).request, (await next()).request], [1, 2]);
  const closing = closeGracefully(app, steadyClock, 10_000);
  release();
  assert.equal((await next()).request, 0);
  if (!incoming.complete) await once(incoming, "end");
  await closing;
});

test("a large value must be read in its own request, but a write's response is never cut", async (t) => {
  const { app, replica } = fakeApp();
  t.after(() => app.close());
  replica.state.set("large" as Key, {
    value: Buffer.alloc(fixedLimits.multiplexedResponseCharsMax, "x"),
    version: 1,
  });
  const lines = linesOf(
    await app.inject(
      post([
        get("large"),
        { method: "POST", path: "/v1/reads", body: { keys: ["large"] } },
        put("large", { "if-none-match": "*" }),
      ]),
    ),
  );
  assert.deepEqual(lines.slice(0, 2), [
    { request: 0, alone: true },
    { request: 1, alone: true },
  ]);
  assert.equal(lines[2]?.body.current?.length, fixedLimits.multiplexedResponseCharsMax);
});

test("each request is counted and logged separately, and its trace is propagated", async (t) => {
  const { meter, registry } = createMetrics(() => fakeReport());
  const written: Record<string, unknown>[] = [];
  const log = pino(
    { base: null, timestamp: false },
    { write: (line: string) => void written.push(JSON.parse(line)) },
  );
  const { app, replica } = fakeApp({ meter, metrics: registry, log, slowRequestMs: 0 });
  t.after(() => app.close());
  const other = trace.replace("0af7", "1af7");
  await app.inject(
    post([put("a"), put("b", { traceparent: other }), get("none")], { traceparent: trace }),
  );
  assert.deepEqual(
    replica.proposed.map((input) => input.trace),
    [trace, other],
  );
  const lines = written.map((line) =>
    ["method", "route", "status", "trace", "instance"].map((name) => line[name]),
  );
  assert.deepEqual(lines.sort(), [
    ["GET", "/v1/kv/*", 404, trace, undefined],
    ["PUT", "/v1/kv/*", 200, trace, "1.7"],
    ["PUT", "/v1/kv/*", 200, other, "1.7"],
  ]);
  const text = (await app.inject({ url: "/metrics" })).body;
  assert.match(
    text,
    /epoxy_http_requests_total\{method="PUT",route="\/v1\/kv\/\*",status="200"\} 2/,
  );
  assert.match(
    text,
    /epoxy_http_requests_total\{method="GET",route="\/v1\/kv\/\*",status="404"\} 1/,
  );
  assert.match(
    text,
    /epoxy_http_requests_total\{method="POST",route="\/v1\/joined",status="200"\} 1/,
  );
  assert.match(text, /epoxy_http_request_seconds_count\{method="PUT",route="\/v1\/kv\/\*"\} 2/);
  assert.doesNotMatch(
    text,
    /epoxy_http_request_seconds_count\{method="POST",route="\/v1\/joined"\}/,
  );
});

test("a busy server sheds only the requests beyond its capacity, not all that came with them", async (t) => {
  const { app, release } = await holding(t, { inFlightMax: 5 });
  const { next } = await open(app, Array(7).fill(put("slow")));
  for (const at of [5, 6]) {
    const { request: refused, status, retryAfter = 0, body } = await next();
    assert.deepEqual([refused, status, body.error.code], [at, 429, "overloaded"]);
    assert.ok(retryAfter >= 1);
  }
  release();
  for (let at = 0; at < 5; at++) assert.equal((await next()).status, 200);
});
