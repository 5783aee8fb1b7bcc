/**
 * Leases over HTTP, at the servers of three real replicas: /v1/leases, and keys that name a lease.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Secret } from "../../server/access/secret.ts";
import type { KeyView } from "../../server/console/key-view.ts";
import type { LeasesView } from "../../server/console/leases-view.ts";
import { servedCluster } from "../support/served-cluster.ts";
import { until } from "../support/steady-cluster.ts";

type RequestInput = {
  readonly json?: unknown;
  readonly body?: string;
  readonly headers?: Record<string, string>;
};

/** The fields that any of the responses has. */
type Said = {
  readonly id: string;
  readonly ttlMs: number;
  readonly leftMs: number;
  readonly keys: readonly string[];
  readonly cursor: string | null;
  readonly leases: readonly { readonly id: string }[];
  readonly entries: readonly object[];
  readonly results: readonly object[];
  readonly body: object;
  readonly error: { readonly code: string; readonly message: string };
};

const tokens = (["read", "write"] as const).map((scope) => ({
  scope,
  token: new Secret(`the-token-that-may-${scope}`),
}));

function sender(places: readonly { readonly apiUrl: string }[], scope = "write") {
  return async (
    datacenter: number,
    request: string,
    { json, body, headers = {} }: RequestInput = {},
  ) => {
    const [method, path] = request.split(" ") as [string, string];
    const type: Record<string, string> =
      json === undefined ? {} : { "content-type": "application/json" };
    const all = {
      accept: "application/json",
      authorization: `Bearer the-token-that-may-${scope}`,
      ...type,
      ...headers,
    };
    const sent = json === undefined ? body : JSON.stringify(json);
    const response = await fetch(`${places[datacenter - 1]?.apiUrl}${path}`, {
      method,
      headers: all,
      ...(sent === undefined ? {} : { body: sent }),
    });
    return { status: response.status, json: (await response.json()) as Said };
  };
}

const unknown = `00000000${"1".repeat(24)}`;

test("a lease is granted, renewed, read and revoked, and its keys are deleted with it", async (t) => {
  const { places } = await servedCluster(t, { tokens });
  const send = sender(places);
  const headers = { "idempotency-key": "grant" };
  const granted = await send(1, "POST /v1/leases", { json: { ttlMs: 60_000 }, headers });
  const { id } = granted.json;
  assert.match(id, /^[0-9a-f]{32}$/);
  assert.deepEqual(granted, { status: 200, json: { id, ttlMs: 60_000, tokenBase: 0 } });
  assert.deepEqual(
    await send(2, "POST /v1/leases", { json: { ttlMs: 60_000 }, headers }),
    granted,
    "the same request again",
  );

  const watching = new AbortController();
  t.after(() => watching.abort());
  const authorization = "Bearer the-token-that-may-read";
  const stream = await fetch(`${places[0].apiUrl}/v1/watch?prefix=b`, {
    headers: { authorization },
    signal: watching.signal,
  });

  assert.equal(
    (await send(1, "PUT /v1/kv/a", { body: "1", headers: { "epoxy-lease": id } })).status,
    200,
  );
  const commands = [
    { kind: "set", key: "b", value: "2", lease: id },
    {
      kind: "txn",
      commands: [{ kind: "checkAndSet", key: "c", expectOneOf: [null], newValue: "3", lease: id }],
    },
    { kind: "checkAndSet", key: "c", expectVersion: 7, newValue: "4", lease: unknown },
    { kind: "get", key: "b" },
  ];
  assert.deepEqual((await send(2, "POST /v1/proposals", { json: { commands } })).json.results, [
    { ok: true, version: 1 },
    { ok: true, results: [{ ok: true, version: 1 }] },
    { ok: false, error: "expectedValueDoesNotMatch", current: "3", version: 1 },
    { ok: true, value: "2", version: 1, lease: id },
  ]);

  const entry = { key: "a", value: "1", version: 1, lease: id };
  assert.deepEqual((await send(3, "GET /v1/kv/a")).json, entry);
  assert.deepEqual((await send(3, "POST /v1/reads", { json: { keys: ["a"] } })).json.entries, [
    entry,
  ]);
  assert.deepEqual((await send(3, "GET /v1/kv?prefix=a")).json.entries, [entry]);
  const joined = { requests: [{ method: "GET", path: "/v1/kv/a" }] };
  assert.deepEqual((await send(3, "POST /v1/joined", { json: joined })).json.body, entry);
  let reported = "";
  for await (const piece of stream.body ?? []) {
    reported += Buffer.from(piece).toString();
    if (/^event: put\n.*\ndata: .*\n\n/m.test(reported)) break;
  }
  const { instance: _, ...event } = JSON.parse(/^data: (.*)$/m.exec(reported)?.[1] ?? "");
  assert.deepEqual(event, { key: "b", value: "2", version: 1, lease: id });

  const first = (await send(3, `GET /v1/leases/${id}?limit=2`)).json;
  assert.ok(first.leftMs > 20_000 && first.leftMs <= 60_000, `${first.leftMs} ms`);
  assert.deepEqual([first.id, first.ttlMs, first.keys], [id, 60_000, ["a", "b"]]);
  const rest = (await send(3, `GET /v1/leases/${id}?limit=2&cursor=${first.cursor}`)).json;
  assert.deepEqual([rest.keys, rest.cursor], [["c"], null]);

  const other = (await send(1, "POST /v1/leases", { json: { ttlMs: 60_000 } })).json.id;
  await until(
    "another replica has both",
    async () => (await send(3, "GET /v1/leases")).json.leases.length === 2,
  );
  const page = (await send(3, "GET /v1/leases?limit=1")).json;
  const next = (await send(3, `GET /v1/leases?limit=1&cursor=${page.cursor}`)).json;
  assert.deepEqual(
    [...page.leases, ...next.leases].map((each: { id: string }) => each.id),
    [id, other].sort(),
  );

  assert.deepEqual(await send(2, `POST /v1/leases/${id}/renew`), {
    status: 200,
    json: { ttlMs: 60_000 },
  });
  assert.deepEqual(await send(3, `DELETE /v1/leases/${id}`), {
    status: 200,
    json: { ended: true },
  });
  for (const key of ["a", "b", "c"])
    assert.equal((await send(1, `GET /v1/kv/${key}`)).status, 404, key);
  assert.deepEqual(await send(3, `DELETE /v1/leases/${id}`), {
    status: 200,
    json: { ended: false },
  });
});

test("a missing lease is reported as such, and nothing is written", async (t) => {
  const { places } = await servedCluster(t, { tokens });
  const send = sender(places);
  for (const request of [`POST /v1/leases/${unknown}/renew`, `GET /v1/leases/${unknown}`]) {
    const { status, json } = await send(1, request);
    assert.deepEqual([status, json.error.code], [404, "leaseNotFound"], request);
  }
  const put = await send(1, "PUT /v1/kv/a", { body: "1", headers: { "epoxy-lease": unknown } });
  assert.deepEqual([put.status, put.json.error.code], [412, "leaseNotFound"]);
  const set = { kind: "set", key: "a", value: "1", lease: unknown };
  const both = { kind: "txn", commands: [{ kind: "set", key: "b", value: "1" }, set] };
  const none = { ok: false, error: "leaseNotFound" };
  assert.deepEqual(
    (await send(1, "POST /v1/proposals", { json: { commands: [set, both] } })).json.results,
    [none, none],
  );
  for (const key of ["a", "b"]) assert.equal((await send(1, `GET /v1/kv/${key}`)).status, 404, key);
});

test("invalid input is refused with its position", async (t) => {
  const { places } = await servedCluster(t, { tokens });
  const send = sender(places);
  const commandsOf = (command: object) => ({ json: { commands: [{ key: "a", ...command }] } });
  const cases: [string, RequestInput, RegExp][] = [
    ["POST /v1/leases", { json: { ttlMs: 5_000, forKey: "yes" } }, /forKey must be true or false/],
    ["POST /v1/leases", { json: {} }, /ttlMs must be an integer from 2000 to 604800000/],
    ["POST /v1/leases", { json: { ttlMs: 1_999 } }, /ttlMs must be/],
    [
      "POST /v1/leases",
      { json: { ttlMs: { toString: 1 } } },
      /^ttlMs must be an integer from 2000 to 604800000$/,
    ],
    [
      "POST /v1/leases",
      { json: { ttlMs: "9".repeat(1_000_000) } },
      /^ttlMs must be an integer from 2000 to 604800000$/,
    ],
    [
      "POST /v1/leases",
      {
        body: `{"ttlMs":${"[".repeat(20_000)}${"]".repeat(20_000)}}`,
        headers: { "content-type": "application/json" },
      },
      /^ttlMs must be/,
    ],
    [`GET /v1/leases/${"a".repeat(10_000)}`, {}, /^.{1,500}$/],
    ["POST /v1/leases", { json: { ttl: 5_000 } }, /not known: "?ttl/],
    ["GET /v1/leases/mine", {}, /the id in the path must be the id of a lease/],
    ["GET /v1/leases?cursor=x", {}, /query.cursor/],
    [
      "PUT /v1/kv/a",
      { body: "1", headers: { "epoxy-lease": "mine" } },
      /header Epoxy-Lease must be the id of a lease/,
    ],
    ["DELETE /v1/kv/a", { headers: { "epoxy-lease": unknown } }, /deleted without a lease/],
    [
      "POST /v1/proposals",
      commandsOf({ kind: "set", value: "1", lease: 7 }),
      /commands\[0\]\.lease must be/,
    ],
    [
      "POST /v1/proposals",
      commandsOf({ kind: "set", value: null, lease: unknown }),
      /deleted without a lease/,
    ],
    ["POST /v1/proposals", commandsOf({ kind: "add", delta: 1, lease: unknown }), /not known/],
  ];
  for (const [request, input, message] of cases) {
    const { status, json } = await send(1, request, input);
    assert.equal(status, 400, `${request}: ${JSON.stringify(json)}`);
    assert.match(json.error.message, message);
  }
  const asReader = sender(places, "read");
  for (const request of [
    "POST /v1/leases",
    `POST /v1/leases/${unknown}/renew`,
    `DELETE /v1/leases/${unknown}`,
  ])
    assert.equal((await asReader(1, request)).status, 403, request);
  assert.equal((await asReader(1, "GET /v1/leases")).status, 200);
});

test("the console gets the first leases with the first keys of each, and the lease of a key", async (t) => {
  const { places } = await servedCluster(t, { tokens });
  const send = sender(places);
  const grants = await Promise.all(
    Array.from({ length: 21 }, () => send(1, "POST /v1/leases", { json: { ttlMs: 60_000 } })),
  );
  const ids = grants.map(({ json }) => json.id).sort();
  const names = Array.from({ length: 11 }, (_, i) => `k${i + 10}`);
  const commands = names.map((key) => ({ kind: "set", key, value: "1", lease: ids[0] }));
  assert.equal((await send(1, "POST /v1/proposals", { json: { commands } })).status, 200);
  const { leases, hasMore } = (await send(1, "GET /console/leases")).json as unknown as LeasesView;
  assert.deepEqual([leases.map(({ id }) => id), hasMore], [ids.slice(0, 20), true]);
  assert.deepEqual(
    [leases[0]?.keys, leases[0]?.hasMoreKeys, leases[1]?.keys],
    [names.slice(0, 10), true, []],
  );
  assert.equal(
    ((await send(1, "GET /console/key?key=k10")).json as unknown as KeyView).lease,
    ids[0],
  );
});
