/** spec/CLIENT.md steps 19 and 20, behind a proxy that resends a PUT or DELETE as nginx does. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { createClient } from "../../epoxy-client/src/client.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { virtualClient } from "../support/clients.ts";
import { formed } from "../support/virtual-cluster.ts";
import { virtualServer } from "../support/virtual-servers.ts";

const NEWER_ROUTE = /\/(revoke|remove|set-replicas)$/;
const desired = { replicas: [{ id: 1, name: "dc-1", peerUrl: "http://a", apiUrl: "http://a" }] };

/**
 * With `isFailing`, the server applies one write and dies before it responds. The proxy then
 * returns the other server's 503 for a PUT or DELETE and for all later writes, but 502 for a POST.
 */
async function stage(t: TestContext) {
  const { replica, store } = (await formed(t, { datacenters: 1 })).process(1);
  const state = { isFailing: false, isDead: false, isOld: false, seen: [], changes: [] };
  // There is no Temporal here.
  const coordinatorRequest = async (name, { id }) => {
    if (id === 9) throw new EpoxyError("notFound", "there is no replica 9");
    return { generation: state.changes.push(name), id: 0 };
  };
  const refusal = { error: { code: "noQuorum", message: "too few voters" } };
  const deps = { replica: { ...replica, coordinatorRequest }, store };
  const { url } = await virtualServer(t, deps, (app) => {
    app.addHook("onRequest", async ({ method, url: path }, reply) => {
      if (method === "GET") return;
      state.seen.push(method);
      if (state.isOld && NEWER_ROUTE.test(path))
        return reply.code(404).send({ error: { code: "notFound", message: "no route", path } });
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
const onKeys = [
  { write: (client) => client.put("k", "new"), isApplied: (value) => value === "new" },
  { write: (client) => client.delete("k", { ifExists: true }), isApplied: isDeleted },
  { write: (client) => client.deletePrefix("k"), isApplied: isDeleted },
];
const withNewerRoutes = [
  { write: (client, lease) => client.revokeLease(lease), isApplied: isDeleted },
  { write: (client) => client.removeReplica(2), isApplied: isSubmitted },
  { write: (client) => client.setReplicas(desired), isApplied: isSubmitted },
];

test("CLIENT 19: only with POST is no applied write reported as NothingHappened", async (t) => {
  const { connect, errorOf } = await stage(t);
  for (const each of [...onKeys, ...withNewerRoutes]) {
    const names = [
      await errorOf(connect(), each),
      await errorOf(connect({ writeMethod: "POST" }), each),
    ];
    assert.deepEqual(names, ["NothingHappened", "OutcomeUnknown"], `${each.write}`);
  }
});

test("CLIENT 19: with POST, every write has its usual result and no other method", async (t) => {
  const { state, connect } = await stage(t);
  const run = async (client, key: string) => {
    const codeOf = (error) => `${error.name} ${error.code} ${error.details.current}`;
    const lease = await client.lease();
    return [
      (await client.put(key, new Uint8Array([0xff]))).version,
      (await client.put(key, "v", { ifVersion: 1, ttlMs: 60_000 })).version,
      await client.put(key, "w", { ifAbsent: true }).catch(codeOf),
      (await client.delete(key)).version,
      (await client.update(key, () => "u")).version,
      await client.lock(`${key}/lock`, {}, async () => "held"),
      await client.deletePrefix(key),
      await client.revokeLease(lease.id),
      await lease.revoke(),
      await client.removeReplica(9).catch(codeOf),
    ];
  };
  const usual = await run(connect(), "a");
  assert.deepEqual(new Set(state.seen.splice(0)), new Set(["POST", "PUT", "DELETE"]));
  assert.deepEqual(await run(connect({ writeMethod: "POST" }), "b"), usual);
  assert.deepEqual(new Set(state.seen), new Set(["POST"]));
  assert.throws(
    () => createClient({ endpoints: ["http://127.0.0.1:1"], writeMethod: "post" }),
    /writeMethod must be "PUT" or "POST", not "post"/,
  );
});

test("CLIENT 20: at a server without the POST routes, a refusal is an unknown outcome", async (t) => {
  const { state, connect, errorOf } = await stage(t);
  state.isOld = true;
  const client = connect({ writeMethod: "POST" });
  const [first, second] = [await client.lease(), await client.lease()];
  state.seen.length = 0;
  assert.deepEqual(
    [await client.revokeLease(first.id), await client.revokeLease(second.id), state.seen],
    [true, true, ["POST", "DELETE", "DELETE"]],
  );
  assert.deepEqual(await client.setReplicas(desired), { generation: 1 });
  for (const each of [...onKeys, ...withNewerRoutes])
    assert.equal(await errorOf(client, each), "OutcomeUnknown", `${each.write}`);
});
