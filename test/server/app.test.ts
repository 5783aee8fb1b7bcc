/**
 * Everything of the public API that is not about keys or members: instances, health, tokens, and
 * what is refused everywhere.
 */
import assert from "node:assert/strict";
import { connect } from "node:net";
import { describe, test } from "node:test";
import type { FastifyInstance } from "fastify";
import type { InstanceRecord, Key } from "../../protocol/types.ts";
import { Secret } from "../../server/access/secret.ts";
import { createMetrics } from "../../server/telemetry/metrics.ts";
import { anInstance, fakeApp, fakeReplica, fakeReport } from "./fake-replica.ts";

async function portOf(app: FastifyInstance): Promise<number> {
  await app.listen({ host: "127.0.0.1", port: 0 });
  return (app.server.address() as { port: number }).port;
}

function raw(port: number, text: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect(port, "127.0.0.1", () => socket.write(text));
    const response: Buffer[] = [];
    socket.on("data", (chunk) => response.push(chunk));
    socket.on("error", reject);
    socket.on("close", () => resolve(Buffer.concat(response).toString("latin1")));
  });
}

const record: InstanceRecord = {
  id: anInstance,
  epoch: 1 as InstanceRecord["epoch"],
  phase: "committed",
  ballot: {
    epoch: 1 as InstanceRecord["epoch"],
    counter: 2,
    replica: 3 as InstanceRecord["ballot"]["replica"],
  },
  acceptedBallot: {
    epoch: 1 as InstanceRecord["epoch"],
    counter: 2,
    replica: 3 as InstanceRecord["ballot"]["replica"],
  },
  value: {
    seq: 5,
    entries: [{ commands: [{ kind: "add", key: "\xff" as Key, delta: 7n }], idempotency: null }],
  },
  deps: { floor: [[2 as never, 9 as never]], explicit: [anInstance] },
  initPayload: null,
  initDeps: null,
  executed: true,
  waitingCount: 0,
  path: "slow",
  outcomes: null,
  resubmittedAs: null,
};

describe("/v1/instances", () => {
  test("shows one instance, and what a recovery decided", async (t) => {
    const { app } = fakeApp({
      replica: fakeReplica({
        instance: async () => record,
        recover: async () => ({
          ...record,
          value: "nop",
          executed: false,
          resubmittedAs: anInstance,
        }),
      }),
    });
    t.after(() => app.close());
    assert.deepEqual((await app.inject({ url: "/v1/instances/1.7" })).json(), {
      instance: "1.7",
      status: "executed",
      epoch: 1,
      ballot: { epoch: 1, counter: 2, replica: 3 },
      commands: [{ kind: "add", key: { base64: "/w==" }, delta: "7" }],
      nop: false,
      deps: { floor: ["2.9"], explicit: ["1.7"] },
      seq: 5,
      path: "slow",
    });
    const recovered = (
      await app.inject({ method: "POST", url: "/v1/instances/1.7/recover" })
    ).json();
    assert.deepEqual(
      [recovered.status, recovered.nop, recovered.commands, recovered.resubmittedAs],
      ["committed", true, [], "1.7"],
    );
  });

  test("is 404 for an unknown instance and 400 for an invalid id", async (t) => {
    const { app } = fakeApp();
    t.after(() => app.close());
    assert.equal((await app.inject({ url: "/v1/instances/1.8" })).statusCode, 404);
    for (const name of ["1", "0.1", "1.0", "a.b", "1.2.3"])
      assert.equal((await app.inject({ url: `/v1/instances/${name}` })).statusCode, 400, name);
  });
});

describe("health", () => {
  test("/readyz reports readiness, or the reasons against it", async (t) => {
    const { app } = fakeApp();
    t.after(() => app.close());
    assert.equal((await app.inject({ url: "/healthz" })).statusCode, 200);
    assert.deepEqual((await app.inject({ url: "/readyz" })).json(), {
      ready: true,
      id: 1,
      status: "active",
      epoch: 2,
      store: "Redis",
    });
  });

  const cases = [
    {
      name: "the replica's problems",
      report: fakeReport({ problems: ["no quorum"], problemCodes: ["noQuorum"], quorum: false }),
      outside: [],
      reasons: ["no quorum"],
      reasonCodes: ["noQuorum"],
    },
    {
      name: "the store's",
      report: fakeReport(),
      outside: [{ code: "storeUnsafe", message: "Redis: appendfsync is everysec" }],
      reasons: ["Redis: appendfsync is everysec"],
      reasonCodes: ["storeUnsafe"],
    },
  ];
  for (const { name, report, outside, reasons, reasonCodes } of cases) {
    test(name, async (t) => {
      const { app } = fakeApp({
        replica: fakeReplica({ report: () => report }),
        readyProblems: () => outside,
      });
      t.after(() => app.close());
      const response = await app.inject({ url: "/readyz" });
      assert.equal(response.statusCode, 503);
      assert.equal(response.headers["retry-after"], "1");
      const error = { code: "notReady", message: reasons.join("; "), reasons };
      assert.deepEqual(response.json(), {
        error,
        ready: false,
        reasons,
        reasonCodes,
        id: 1,
        status: "active",
        epoch: 2,
        store: "Redis",
      });
    });
  }

  test("/metrics serves the metrics of the table", async (t) => {
    const { meter, registry } = createMetrics(() => fakeReport());
    const { app } = fakeApp({ meter, metrics: registry });
    t.after(() => app.close());
    meter.observe("epoxy_proposal_seconds", 0.06, { path: "fast" });
    await app.inject({ url: "/healthz" });
    const text = (await app.inject({ url: "/metrics" })).body;
    assert.match(
      text,
      /epoxy_http_requests_total\{method="GET",route="\/healthz",status="200"\} 1/,
    );
    assert.match(text, /epoxy_proposal_seconds_count\{path="fast"\} 1/);
    assert.match(text, /epoxy_voters 3/);
    assert.match(text, /epoxy_peer_lag_instances\{peer="3"\} 5/);
  });
});

test("the OpenAPI document has every route, and a page", async (t) => {
  const { app } = fakeApp();
  t.after(() => app.close());
  const { paths } = (await app.inject({ url: "/openapi.json" })).json() as {
    paths: Record<string, unknown>;
  };
  const wanted = [
    "/v1/proposals",
    "/v1/reads",
    "/v1/joined",
    "/v1/kv",
    "/v1/kv/{key}",
    "/v1/deletions",
    "/v1/history",
    "/v1/leases",
    "/v1/leases/{id}",
    "/v1/leases/{id}/acquire",
    "/v1/leases/{id}/release",
    "/v1/leases/{id}/renew",
    "/v1/leases/{id}/revoke",
    "/v1/locks",
    "/v1/verify",
    "/v1/verify/lost-history",
    "/v1/verify/accept-loss",
    "/v1/watch",
    "/v1/backup",
    "/v1/backup/confirm",
    "/v1/cluster",
    "/v1/cluster/replicas",
    "/v1/cluster/replicas/{id}",
    "/v1/cluster/replicas/{id}/remove",
    "/v1/cluster/replicas/{id}/replace",
    "/v1/cluster/set-replicas",
    "/v1/cluster/cancel",
    "/v1/cluster/forget-deleted",
    "/v1/cluster/purge-tombstones",
    "/v1/cluster/init",
    "/v1/cluster/rejoin",
    "/v1/cluster/takeover",
    "/v1/cluster/upgrade",
    "/v1/instances/{name}",
    "/v1/instances/{name}/recover",
    "/healthz",
    "/readyz",
    "/metrics",
  ];
  assert.deepEqual(Object.keys(paths).sort(), wanted.sort());
  const { statusCode, headers } = await app.inject({ url: "/docs" });
  assert.deepEqual(
    [statusCode, headers["content-security-policy"], headers["x-content-type-options"]],
    [200, "frame-ancestors 'none'", "nosniff"],
  );
});

describe("rejected on every route", () => {
  const cases: {
    name: string;
    method: "GET" | "POST" | "PUT" | "OPTIONS" | "DELETE";
    url: string;
    status: number;
    code: string;
    allow?: string;
    payload?: string;
  }[] = [
    { name: "an unknown path", method: "GET", url: "/v2/kv/a", status: 404, code: "notFound" },
    {
      name: "an unknown path, POST",
      method: "POST",
      url: "/v1/nothing",
      status: 404,
      code: "notFound",
    },
    {
      name: "a method a path does not take",
      method: "GET",
      url: "/v1/proposals",
      status: 405,
      code: "methodNotAllowed",
      allow: "POST",
    },
    {
      name: "POST to a key",
      method: "POST",
      url: "/v1/kv/%FF",
      status: 405,
      code: "methodNotAllowed",
      allow: "DELETE, GET, HEAD, PUT",
    },
    {
      name: "OPTIONS",
      method: "OPTIONS",
      url: "/v1/cluster/replicas/3",
      status: 405,
      code: "methodNotAllowed",
      allow: "DELETE, PATCH",
    },
    {
      name: "a method a path does not take, with a body that is no JSON",
      method: "POST",
      url: "/v1/kv/a",
      payload: "{",
      status: 405,
      code: "methodNotAllowed",
      allow: "DELETE, GET, HEAD, PUT",
    },
    {
      name: "keys under another spelling",
      method: "GET",
      url: "/v1/%6Bv/abc",
      status: 404,
      code: "notFound",
    },
    {
      name: "the peers' path",
      method: "POST",
      url: "/v2/epoxy/message",
      status: 404,
      code: "notFound",
    },
    {
      name: "a path that cannot be decoded",
      method: "GET",
      url: "/v1/%FF",
      status: 400,
      code: "badRequest",
    },
  ];
  for (const { name, method, url, status, code, allow, payload } of cases) {
    test(name, async (t) => {
      const { app } = fakeApp();
      t.after(() => app.close());
      const body =
        payload === undefined ? {} : { payload, headers: { "content-type": "application/json" } };
      const response = await app.inject({ method, url, ...body });
      assert.equal(response.statusCode, status, response.body);
      assert.equal(response.json().error.code, code);
      assert.equal(response.headers.allow, allow);
    });
  }

  test("requests that are not HTTP, are too slow, or have endless headers", async (t) => {
    const { app, replica } = fakeApp();
    // A server of its own, so that the short timeout cannot hit the other requests.
    const impatient = fakeApp({ requestTimeoutMs: 300 }).app;
    t.after(() => Promise.all([app.close(), impatient.close()]));
    const port = await portOf(app);
    const garbage = await raw(port, "\x00\xff garbage\r\n\r\n");
    assert.match(garbage, /^HTTP\/1\.1 400 [\s\S]*"code":"badRequest"/);
    assert.match(
      await raw(
        port,
        "GET /healthz HTTP/1.1\r\nhost: a\r\ncontent-length: 3\r\ntransfer-encoding: chunked\r\n\r\n",
      ),
      /^HTTP\/1\.1 400 /,
    );
    assert.match(
      await raw(port, `GET /healthz HTTP/1.1\r\nhost: a\r\nx: ${"y".repeat(20_000)}\r\n\r\n`),
      /^HTTP\/1\.1 413 [\s\S]*"code":"tooLarge"/,
    );
    assert.match(
      await raw(
        await portOf(impatient),
        "PUT /v1/kv/a HTTP/1.1\r\nhost: a\r\ncontent-length: 9\r\n\r\nslow",
      ),
      /^HTTP\/1\.1 408 [\s\S]*"code":"requestTimeout"/,
    );
    // Both are in flight at once, so the read must not depend on the write.
    replica.state.set("\xff" as Key, { value: Buffer.from("v"), version: 1 });
    const pipelined = await raw(
      port,
      "PUT /v1/kv/%FF HTTP/1.1\r\nhost: a\r\ncontent-length: 1\r\n\r\nvGET /v1/kv/%FF HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n",
    );
    assert.equal(pipelined.match(/HTTP\/1\.1 200 OK/g)?.length, 2, pipelined);
    assert.match(pipelined, /\r\n\r\nv$/);
  });
});

describe("tokens", () => {
  const read = "read-token-0123456789";
  const write = "write-token-0123456789";
  const admin = "admin-token-0123456789";
  const tokens = [
    { scope: "read", token: new Secret(read as string) },
    { scope: "write", token: new Secret(write as string) },
    { scope: "admin", token: new Secret(admin as string) },
  ] as const;
  const cases: {
    method: "GET" | "PUT" | "DELETE";
    url: string;
    token: string | undefined;
    status: number;
  }[] = [
    { method: "GET", url: "/healthz", token: undefined, status: 200 },
    { method: "GET", url: "/v1/cluster", token: undefined, status: 401 },
    { method: "GET", url: "/v1/cluster", token: "guess", status: 401 },
    { method: "GET", url: "/v1/cluster", token: read, status: 200 },
    { method: "PUT", url: "/v1/kv/a", token: read, status: 403 },
    { method: "PUT", url: "/v1/kv/a", token: write, status: 200 },
    { method: "DELETE", url: "/v1/cluster/replicas/3", token: write, status: 403 },
    { method: "DELETE", url: "/v1/cluster/replicas/3", token: admin, status: 202 },
  ];
  for (const { method, url, token, status } of cases) {
    test(`${method} ${url} with ${token ?? "none"}: ${status}`, async (t) => {
      const { app } = fakeApp({ tokens });
      t.after(() => app.close());
      const response = await app.inject({
        method,
        url,
        headers: token === undefined ? {} : { authorization: `Bearer ${token}` },
      });
      assert.equal(response.statusCode, status, response.body);
    });
  }
});

test("without tokens a page of another site may change nothing, and links to the console work", async (t) => {
  const { app } = fakeApp();
  t.after(() => app.close());
  const from = async (site: string, method: "GET" | "POST") =>
    (
      await app.inject({
        method,
        url: method === "GET" ? "/v1/cluster" : "/v1/cluster/cancel",
        headers: { "sec-fetch-site": site },
      })
    ).statusCode;
  assert.deepEqual(
    [
      await from("cross-site", "POST"),
      await from("same-origin", "POST"),
      await from("cross-site", "GET"),
    ],
    [403, 202, 200],
  );
});
