/**
 * One `get` of a client travels by `GET /v1/kv/KEY`, `/v1/reads` or `/v1/joined`, depending on its
 * key and on the calls beside it. So a field that only one of them returns would come and go.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { fixedLimits } from "../../protocol/limits.ts";
import { READ_MODES } from "../../server/routes/read-mode.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed, until } from "../support/virtual-cluster.ts";
import { fakeApp } from "./fake-replica.ts";

test("a read has the same fields on every route", async (t) => {
  const { replica, store } = (await formed(t)).process(1);
  const { app } = fakeApp({ clock: virtualClock, replica, store });
  t.after(() => app.close());
  await app.ready();
  const alone = async ({ method, path, body }) => {
    const headers = { accept: "application/json" };
    const response = await app.inject({ method, url: path, headers, payload: body });
    return { status: response.statusCode, body: response.json() };
  };
  const post = async (path, body) => {
    const response = await alone({ method: "POST", path, body });
    assert.equal(response.status, 200, JSON.stringify(response.body));
    return response.body;
  };
  const joined = async (request) => {
    const { status, body } = await post("/v1/joined", { requests: [request] });
    return { status, body };
  };

  const { id: lease } = await post("/v1/leases", { ttlMs: 600_000 });
  const { id: ttl } = await post("/v1/leases", { ttlMs: 600_000, forKey: true });
  const written = [
    { key: "plain", value: "text" },
    { key: "empty", value: "" },
    { key: "with/a//slash", value: "é" },
    { key: { base64: "/wA=" }, value: { base64: "/g==" } },
    { key: "leased", value: "text", lease },
    { key: "expiring", value: "text", lease: ttl },
  ];
  for (const command of [
    ...written.map((entry) => ({ kind: "set", ...entry })),
    { kind: "set", key: "deleted", value: "text", lease },
    { kind: "delete", key: "deleted" },
    { kind: "add", key: "counter", delta: 5 },
  ])
    await post("/v1/proposals", { commands: [command] });
  const entries = [
    ...written.map((entry) => ({ ...entry, version: 1 })),
    { key: "counter", value: "5", version: 1 },
    { key: "deleted", value: null, version: 2 },
    { key: "absent", value: null, version: 0 },
  ];

  const maxAgeMs = fixedLimits.maxAgeMsMax;
  await until(
    "reads are local",
    async () => (await post("/v1/reads", { keys: ["plain"], maxAgeMs })).read === "local",
  );
  for (const [options, served] of [
    [{}, {}],
    ...READ_MODES.map((read) => [{ read }, {}]),
    [{ maxAgeMs }, { read: "local" }],
    [{ maxAgeMs: 0 }, { read: "linearizable" }],
  ]) {
    const query = `${new URLSearchParams(options)}`;
    await t.test(query || "by default", async () => {
      for (const entry of entries) {
        const { key } = entry;
        const get = { method: "GET", path: `/v1/kv/${percentEncoded(key)}?${query}` };
        const reads = { method: "POST", path: "/v1/reads", body: { keys: [key], ...options } };
        const expected = { ...entry, ...served };
        assert.deepEqual(
          {
            get: fieldsOfGet(key, await alone(get)),
            reads: fieldsOfReads(await alone(reads)),
            joinedGet: fieldsOfGet(key, await joined(get)),
            joinedReads: fieldsOfReads(await joined(reads)),
          },
          { get: expected, reads: expected, joinedGet: expected, joinedReads: expected },
        );
      }
    });
  }
});

function percentEncoded(key) {
  if (typeof key === "string") return key;
  return Buffer.from(key.base64, "base64").toString("hex").replaceAll(/../g, "%$&");
}

/** A GET reports an absent key as an error, which has the fields other than the key and value. */
function fieldsOfGet(key, { status, body }) {
  if (status === 200) return body;
  const { code, message, ...fields } = body.error;
  assert.deepEqual([status, code], [404, "notFound"], message);
  return { key, value: null, ...fields };
}

function fieldsOfReads({ status, body: { entries, ...common } }) {
  assert.deepEqual([status, entries?.length], [200, 1]);
  return { ...entries[0], ...common };
}
