/** spec/CLIENT.md step 19, behind a proxy that resends a PUT or DELETE as nginx does. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { createClient } from "../../epoxy-client/src/client.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { virtualClient } from "../support/clients.ts";
import { formed } from "../support/virtual-cluster.ts";
import { virtualServer } from "../support/virtual-servers.ts";

const desired = { replicas: [{ id: 1, name: "dc-1", peerUrl: "http://a", apiUrl: "http://a" }] };

/**
 * With `isFailing`, the server applies one write and dies before it responds. The proxy then
 * returns the other server's 503 for a PUT or DELETE and for all later writes, but 502 for a POST.
 */
async function stage(t: TestContext) {
  const { replica, store } = (await formed(t, { datacenters: 1 })).process(1);
  const state = { isFailing: false, isDead: false, seen: [], changes: [] };
  // There is no Temporal here.
  const coordinatorRequest = async (name, { id }) => {
    if (id === 9) throw new EpoxyError("notFound", "there is no replica 9");
    return { generation: state.changes.push(name), id: 0 };
  };
  const refusal = { error: { code: "noQuorum", message: "too few voters" } };
  const deps = { replica: { ...replica, coordinatorRequest }, store };
  const { url } = await virtualServer(t, deps, (app) => {
    app.addHook("onRequest", async ({ method }, reply) => {
      if (method === "GET") return;
      state.seen.push(method);
      if (state.isDead) return reply.code(503).send(refusal);
    });
    app.addHook("onSend", async ({ method }, reply, payload) => {
      if (!state.isFailing || method === "GET" || reply.statusCode >= 300) return payload;
      Object.assign(state, { isFailing: false, isDead: true });
      reply.code(method === "POST" ? 502 : 503);
      return method === "POST" ? "Bad Gateway" : JSON.stringify(refusal);
    });
  });
  const connect = (options = {}) =>
    virtualClient(t, { endpoints: [url], maxAttempts: 3, ...options });
  const direct = connect();
  /** Runs the write during the failure. @returns the name of its error */
  async function errorOf(client, { write, isApplied }) {
    state.isDead = false;
    const lease = await direct.lease();
    await direct.put("k", "old", { lease });
    state.changes.length = 0;
    state.isFailing = true;
    const { name } = await write(client, lease.id).catch((error) => error);
    assert.ok(isApplied((await direct.get("k"))?.value, state.changes), `${write}`);
    return name;
  }
  return { state, connect, errorOf };
}

const isDeleted = (value) => value === undefined;
const isSubmitted = (_value, changes) => changes.length === 1;
const writes = [
  { write: (client) => client.put("k", "new"), isApplied: (value) => value === "new" },
  { write: (client) => client.delete("k", { ifExists: true }), isApplied: isDeleted },
  { write: (client) => client.deletePrefix("k"), isApplied: isDeleted },
  { write: (client, lease) => client.revokeLease(lease), isApplied: isDeleted },
  { write: (client) => client.removeReplica(2), isApplied: isSubmitted },
  { write: (client) => client.setReplicas(desired), isApplied: isSubmitted },
];

test("CLIENT 19: no applied write is reported as NothingHappened", async (t) => {
  const { connect, errorOf } = await stage(t);
  for (const each of writes)
    assert.equal(await errorOf(connect(), each), "OutcomeUnknown", `${each.write}`);
});

test("CLIENT 19: every write is a POST", async (t) => {
  const { state, connect } = await stage(t);
  const client = connect();
  const lease = await client.lease();
  await client.put("k", new Uint8Array([0xff]));
  await client.put("k", "v", { ifVersion: 1, ttlMs: 60_000 });
  await client.delete("k");
  await client.update("k", () => "u");
  await client.lock("k/lock", {}, async () => "held");
  await client.deletePrefix("k");
  await lease.revoke();
  await client.setReplicas(desired);
  await assert.rejects(client.removeReplica(9), { name: "NothingHappened", code: "notFound" });
  assert.deepEqual(new Set(state.seen), new Set(["POST"]));
});

test("writeMethod takes POST, and refuses PUT", async () => {
  const endpoints = ["http://127.0.0.1:1"];
  await createClient({ endpoints, writeMethod: "POST" }).close();
  assert.throws(() => createClient({ endpoints, writeMethod: "PUT" }), {
    name: "TypeError",
    message: /^writeMethod can only be "POST".*remove the option$/,
  });
});
