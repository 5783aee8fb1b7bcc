/**
 * What the routes really send is what /openapi.json says: statuses, headers, media types and every
 * field.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { InstanceRecord } from "../../protocol/types.ts";
import { Secret } from "../../server/access/secret.ts";
import { type Document, mismatchesOf, operationsOf, servedDocument } from "../support/openapi.ts";
import { adminToken, servedCluster } from "../support/served-cluster.ts";
import { type MemoryCluster, set } from "../support/virtual-cluster.ts";
import { fakeApp, fakeReplica } from "./fake-replica.ts";

type Request = {
  readonly at?: string;
  readonly query?: string;
  readonly headers?: object;
  readonly body?: object | string;
};
type Send = (
  url: string,
  init: { method: string; headers: Record<string, string>; body?: string },
) => Promise<Response>;
/** These belong to HTTP, or address browsers and proxies. */
const UNDOCUMENTED =
  /^(content-(type|length)|date|connection|keep-alive|transfer-encoding|vary|x-content-type-options|x-accel-buffering)$/;

/**
 * Returns a function that calls an operation by its id, and checks the exchange against the
 * document.
 */
function checkedCalls(document: Document, send: Send, succeeded: Set<string>) {
  return async (
    id: string,
    status: number,
    { at = "", query = "", headers = {}, body }: Request = {},
  ) => {
    const { method, path, requestBody, responses } =
      operationsOf(document).find(({ operationId }) => operationId === id) ?? assert.fail(id);
    const json = typeof body === "object" ? requestBody?.content["application/json"] : undefined;
    if (json !== undefined)
      assert.deepEqual(mismatchesOf(document, json.schema, body), [], `the request of ${id}`);
    const response = await send(`${path.replace(/\{\w+\}/, at)}?${query}`, {
      method,
      headers: {
        authorization: `Bearer ${adminToken}`,
        ...(json && { "content-type": "application/json" }),
        ...headers,
      },
      ...(body !== undefined && { body: typeof body === "string" ? body : JSON.stringify(body) }),
    });
    const type = response.headers.get("content-type")?.split(";")[0];
    const text = type === "text/event-stream" ? await firstChange(response) : await response.text();
    assert.equal(response.status, status, `${id}: ${text}`);
    const documented =
      responses[status] ??
      responses[`${Math.floor(status / 100)}XX`] ??
      assert.fail(`${id} lacks the status ${status}`);
    const names = Object.keys(documented.headers ?? {}).map((name) => name.toLowerCase());
    assert.deepEqual(
      [...response.headers.keys()].filter(
        (name) => !names.includes(name) && !UNDOCUMENTED.test(name),
      ),
      [],
      `headers of ${id}`,
    );
    if (status < 300) succeeded.add(id);
    if (type === undefined) return assert.equal(documented.content, undefined, id);
    const { schema } = documented.content?.[type] ?? assert.fail(`${id} lacks ${type}`);
    if (schema.type === "string") return text;
    const lines = text
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line));
    for (const line of lines)
      assert.deepEqual(mismatchesOf(document, schema, line), [], `${id}: ${text}`);
    return lines[0];
  };
}
type Call = ReturnType<typeof checkedCalls>;

async function firstChange({ body }: Response): Promise<string> {
  let text = "";
  for await (const chunk of body ?? []) {
    text += Buffer.from(chunk).toString();
    const data = /^event: put\n.*\ndata: (.*)\n/m.exec(text)?.[1];
    if (data !== undefined) return data;
  }
  return assert.fail(`the stream ended: ${text}`);
}

async function callKeyRoutes(call: Call, lease: string): Promise<void> {
  const at = "a%2Fb";
  const accept = { accept: "application/json" };
  const binary = { base64: "/wA=" };
  await call("putKey", 200, { at, body: "one", headers: { "epoxy-lease": lease } });
  await call("putKey", 412, { at, body: "two", headers: { "if-none-match": "*" } });
  await call("putKey", 412, { at, body: "two", headers: { "epoxy-lease": "0".repeat(32) } });
  assert.equal(await call("getKey", 200, { at }), "one");
  assert.ok((await call("getKey", 200, { at, query: "maxAgeMs=0", headers: accept })).read);
  await call("getKey", 304, { at, query: "maxAgeMs=0", headers: { "if-none-match": '"1"' } });
  await call("getKey", 404, { at: "absent", query: "maxAgeMs=0" });
  await call("getKey", 400, { at, query: "read=soon" });
  await call("getKey", 401, { at, headers: { authorization: "" } });
  const commands = [
    { kind: "set", key: binary, value: binary, lease },
    {
      kind: "checkAndSet",
      key: "a/b",
      expectOneOf: [null, { version: 9 }, binary],
      newValue: null,
    },
    { kind: "add", key: "a/b", delta: "1" },
    { kind: "add", key: "n", delta: 1, max: 5 },
    { kind: "txn", checks: [{ key: "n", expectVersion: 9 }], commands: [] },
    {
      kind: "txn",
      commands: [
        { kind: "get", key: binary },
        { kind: "get", key: "absent" },
        { kind: "delete", key: "n" },
      ],
    },
  ];
  await call("propose", 200, { body: { commands } });
  await call("readKeys", 200, { body: { keys: ["a/b", binary, "absent"], maxAgeMs: 0 } });
  for (const query of [
    "limit=1",
    "delimiter=/&keysOnly=true",
    "countOnly=true&maxAgeMs=0",
    "snapshot=true",
  ])
    await call("listKeys", 200, { query });
  await call("multiplex", 200, {
    body: {
      requests: [
        { method: "GET", path: "/v1/kv/a/b" },
        { method: "PUT", path: "/v1/kv/c", body: "c" },
      ],
    },
  });
  await call("deleteKey", 412, { at: "c", headers: { "if-match": '"9"' } });
  await call("deleteKey", 200, { at: "c" });
  await call("deletePrefix", 200, { query: "prefix=c" });
  for (const query of ["key=c", "key=c&limit=1&preview=true"])
    await call("listVersions", 200, { query });
  await call("listVersions", 400, { query: "key=c&cursor=x" });
  await call("listDeletions", 200);
  await call("listDeletions", 400, { query: "cursor=x" });
}

/** These need Temporal or other datacenters, so a fake replica accepts them. */
async function callChangeRoutes(call: Call): Promise<void> {
  const body = { name: "new", peerUrl: "http://127.0.0.1:1", apiUrl: "http://127.0.0.1:2" };
  await call("addReplica", 202, { body });
  for (const operation of ["setReplicas", "setReplicasByPost"])
    await call(operation, 202, { body: { replicas: [{ ...body, id: 1, status: "active" }] } });
  await call("updateReplica", 202, { at: "2", body: { apiUrl: body.apiUrl } });
  await call("replaceReplica", 202, { at: "2", body });
  for (const operation of ["removeReplica", "removeReplicaByPost"])
    await call(operation, 202, { at: "2" });
  await call("takeOver", 202);
  await call("cancelChange", 202, { body: {} });
  for (const operation of ["getInstance", "recoverInstance"])
    await call(operation, 200, { at: "1.1" });
  await call("getCluster", 200);
  await call("getReadiness", 503);
}

/** Datacenter 3 is partitioned meanwhile, so that the instance stays in the log. */
async function recordOfWrite(cluster: MemoryCluster): Promise<InstanceRecord> {
  cluster.intercept(({ from, to }) => (from === 3 || to === 3 ? "lost" : "deliver"));
  const { instance } = await cluster
    .replica(1)
    .propose({ commands: [set("k", "v")], idempotencyKey: null, timeoutMs: 60_000 });
  const record = await cluster.replica(1).instance(instance);
  cluster.intercept(() => "deliver");
  return record ?? assert.fail("the instance was dropped");
}

test("every operation responds as documented", async (t) => {
  const document = await servedDocument();
  const succeeded = new Set<string>();
  const { cluster, places } = await servedCluster(t);
  let onWatching = async () => {};
  const call = checkedCalls(
    document,
    async (url, init) => {
      const response = await fetch(`${places[0].apiUrl}${url}`, init);
      if (url.startsWith("/v1/watch")) await onWatching();
      return response;
    },
    succeeded,
  );
  const { id } = await call("grantLease", 200, { body: { ttlMs: 600_000 } });
  await callKeyRoutes(call, id);
  onWatching = () => call("putKey", 200, { at: "watched", body: "new" });
  assert.ok((await call("watch", 200, { query: "key=watched&previous=true" })).previous);
  await call("listLeases", 200);
  const claim = { key: "lock", value: "paris" };
  const rival = await call("grantLease", 200, { body: { ttlMs: 600_000 } });
  assert.ok((await call("acquireLock", 200, { at: id, body: claim })).token);
  assert.ok(
    (await call("acquireLock", 200, { at: rival.id, body: { ...claim, waitMs: 0 } })).current,
  );
  for (const more of [{}, { key: "pool", limit: 2 }])
    await call("requestLock", 200, { body: { ...claim, ...more, ttlMs: 600_000 } });
  for (const operation of [
    "getLease",
    "renewLease",
    "releaseLease",
    "revokeLease",
    "revokeLeaseByPost",
  ])
    await call(operation, 200, { at: id });
  await call("renewLease", 404, { at: id });
  for (const operation of [
    "getCluster",
    "getHealth",
    "getReadiness",
    "getMetrics",
    "verify",
    "listLostVersions",
    "acceptLoss",
  ])
    await call(operation, 200);
  const { clusterId, takenAt, stale } = JSON.parse((await call("backup", 200)).split("\n")[0]);
  await call("confirmBackup", 200, { body: { clusterId, takenAt, stale } });
  for (const operation of ["upgradeCluster", "purgeTombstones", "forgetDeleted"])
    await call(operation, 200);
  await call("initCluster", 200, {
    body: { datacenters: places.map(({ peerUrl }, i) => ({ name: `dc-${i + 1}`, peerUrl })) },
  });
  await call("rejoinReplica", 202, { body: { name: "dc-1" } });

  // Executed instances are soon dropped from the log, so the fake replica serves this record of a
  // real one.
  const record = await recordOfWrite(cluster);
  const { app } = fakeApp({
    replica: fakeReplica({ instance: async () => record, recover: async () => record }),
    tokens: [{ scope: "admin", token: new Secret(adminToken) }],
    readyProblems: () => [{ code: "storeUnreachable", message: "the store is unreachable" }],
    reconfiguration: async () => ({
      generation: 1,
      phase: "settled",
      since: 5,
      detail: "",
      steps: [],
      workflowUrl: null,
      replicas: [],
    }),
  });
  t.after(() => app.close());
  const url = await app.listen({ host: "127.0.0.1", port: 0 });
  await callChangeRoutes(
    checkedCalls(document, (path, init) => fetch(`${url}${path}`, init), succeeded),
  );
  const missing = operationsOf(document).flatMap(({ operationId = "" }) =>
    succeeded.has(operationId) ? [] : operationId,
  );
  assert.deepEqual(missing, [], "call these operations in this test");
});
