/** spec/CLIENT.md step 20: `fetch` may send a request twice, and show only the second response. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { createAgent } from "../../epoxy-client/src/transport/fetch-agent.ts";
import { virtualAgent, virtualClient, virtualRuntime } from "../support/clients.ts";
import { formed } from "../support/virtual-cluster.ts";
import { virtualServer } from "../support/virtual-servers.ts";

/**
 * After `refuseCopy`, the server applies the next write, but the client gets the refusal of its
 * copy. Later writes are refused too, until `recover`.
 */
async function stage(t: TestContext) {
  const { replica, store } = (await formed(t, { datacenters: 1 })).process(1);
  const changes = [];
  let refusal = null;
  let isRefusing = false;
  // There is no Temporal here.
  const coordinatorRequest = async (name) => ({ generation: changes.push(name), id: 0 });
  const deps = { replica: { ...replica, coordinatorRequest }, store };
  const { url } = await virtualServer(t, deps, (app) => {
    app.addHook("onRequest", async ({ method }, reply) => {
      if (isRefusing && method !== "GET") return reply.code(refusal.status).send(refusal.body);
    });
    app.addHook("onSend", async ({ method }, reply, payload) => {
      if (refusal === null || isRefusing || method === "GET") return payload;
      isRefusing = true;
      reply.code(refusal.status);
      return JSON.stringify(refusal.body);
    });
  });
  const runtime = virtualRuntime(t);
  const agent = { ...virtualAgent(runtime), mayResend: createAgent().mayResend };
  return {
    changes,
    client: virtualClient(t, { endpoints: [url], maxAttempts: 3 }, { runtime, agent }),
    refuseCopy(status: number, code?: string) {
      refusal = { status, body: { error: { code, message: "refused" } } };
    },
    recover() {
      [refusal, isRefusing] = [null, false];
    },
  };
}

for (const [status, code] of [
  [401, "unauthenticated"],
  [404, undefined],
  [408, "requestTimeout"],
  [409, "idempotencyKeyExpired"],
  [421, "otherCluster"],
  [429, "overloaded"],
  [503, "noQuorum"],
  [507, "storageFull"],
])
  test(`CLIENT 20: a write whose copy gets ${status} has an unknown outcome`, async (t) => {
    const { client, refuseCopy } = await stage(t);
    refuseCopy(status, code);
    await assert.rejects(client.add("n", 5), { name: "OutcomeUnknown", code: code ?? "http404" });
    assert.equal((await client.get("n")).value, "5");
  });

for (const [status, code] of [
  [400, "badRequest"],
  [404, "notFound"],
  [409, "generationMismatch"],
  [503, "notReady"],
])
  test(`CLIENT 20: a membership change whose copy gets ${status} has an unknown outcome`, async (t) => {
    const { client, refuseCopy, changes } = await stage(t);
    refuseCopy(status, code);
    await assert.rejects(client.removeReplica(2), { name: "OutcomeUnknown", code });
    assert.equal(changes.length, 1);
  });

test("CLIENT 20: a membership change is not retried after the refusal of its copy", async (t) => {
  const { client, refuseCopy, recover, changes } = await stage(t);
  refuseCopy(503, "notReady");
  const runtime = virtualRuntime(t);
  const recovering = (async () => {
    while (changes.length === 0) await runtime.sleep(1, []);
    await runtime.sleep(1, []);
    recover();
  })();
  await assert.rejects(client.removeReplica(2), { name: "OutcomeUnknown" });
  await recovering;
  assert.equal(changes.length, 1);
});

test("CLIENT 20: a lock whose grant was refused only in its copy is acquired without a wait", async (t) => {
  const { client, refuseCopy, recover } = await stage(t);
  refuseCopy(503, "noQuorum");
  const options = { ordered: false, ttlMs: 60_000, waitMs: 10_000, onRetry: recover };
  assert.equal(await client.lock("job", options, () => "held"), "held");
});

test("CLIENT 20: a refusal that the first copy would get too is definite", async (t) => {
  const { client, refuseCopy } = await stage(t);
  await client.put("k", "v");
  for (const [code, call] of [
    ["preconditionFailed", () => client.put("k", "w", { ifAbsent: true })],
    ["badRequest", () => client.propose([{ kind: "swap" }])],
    ["badRequest", () => client.addReplica({ name: 7 })],
  ])
    await assert.rejects(call, { name: "NothingHappened", code });
  refuseCopy(403, "forbidden");
  await assert.rejects(client.put("k", "w"), { name: "NothingHappened" });
});

test("CLIENT 20: a refused read is definite", async (t) => {
  const { client, refuseCopy } = await stage(t);
  refuseCopy(503, "noQuorum");
  await assert.rejects(client.get("a/b"), { name: "NothingHappened", code: "noQuorum" });
});
