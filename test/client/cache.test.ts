/** `client.cache` over the real routes of three datacenters in virtual time. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { type Cache, type KeyResponse, NothingHappened } from "../../epoxy-client/src/client.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import type { Key } from "../../protocol/types.ts";
import { virtualClient, virtualRuntime } from "../support/clients.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed, set, until } from "../support/virtual-cluster.ts";
import { virtualDatacenters, virtualServer, virtualStub } from "../support/virtual-servers.ts";

async function connect(t: TestContext) {
  const { cluster, servers } = await virtualDatacenters(t);
  return {
    cluster,
    servers,
    client: virtualClient(t, { endpoints: servers.map(({ url }) => url) }),
  };
}
const valuesOf = (cache: Cache) =>
  Object.fromEntries([...cache.entries()].map(({ key, value }) => [key, value]));

test("a cache has every write that was acknowledged before it was created, and then each new one", async (t) => {
  const { cluster, client } = await connect(t);
  for (let i = 0; i < 3; i++) await cluster.propose(3, set(`a/${i}`, `${i}`));
  await cluster.propose(3, set("b", "other"));
  const changes: (readonly [KeyResponse | null, KeyResponse | null])[] = [];
  const cache = await client.cache("a/", { change: (now, before) => changes.push([now, before]) });
  assert.deepEqual(valuesOf(cache), { "a/0": "0", "a/1": "1", "a/2": "2" });
  assert.equal(changes.length, 3);
  await cluster.propose(2, set("a/0", "new"));
  await cluster.propose(2, { kind: "delete", key: "a/1" as Key });
  await until("the cache has them", () => changes.length === 5);
  assert.deepEqual(changes.slice(3), [
    [
      { key: "a/0", value: "new", version: 2 },
      { key: "a/0", value: "0", version: 1 },
    ],
    [null, { key: "a/1", value: "1", version: 1 }],
  ]);
  assert.deepEqual(cache.get("a/0"), { key: "a/0", value: "new", version: 2 });
  assert.deepEqual([cache.get("a/1"), cache.get("b")], [null, null]);

  const writtenMs = virtualClock.monotonicMs();
  await cluster.propose(2, set("a/2", "last"));
  await until("it is young enough", () => cache.ageMs() < virtualClock.monotonicMs() - writtenMs);
  assert.equal(cache.get("a/2")?.value, "last");
  cache.end();
});

test("a cache fails over from a stopped or partitioned datacenter, and reports its age meanwhile", async (t) => {
  const { cluster, servers, client } = await connect(t);
  await cluster.propose(1, set("a/gone", "1"));
  await cluster.propose(1, set("a/same", "1"));
  const changes: (readonly [unknown, unknown])[] = [];
  const cache = await client.cache("a/", {
    change: (now, before) => changes.push([now?.value, before?.value]),
  });
  changes.length = 0;

  cluster.isolate(1);
  await cluster.propose(2, { kind: "delete", key: "a/gone" as Key });
  await cluster.propose(2, set("a/new", "1"));
  const lostMs = virtualClock.monotonicMs();
  await until("it is older than that", () => cache.ageMs() >= virtualClock.monotonicMs() - lostMs);
  assert.deepEqual(valuesOf(cache), { "a/gone": "1", "a/same": "1" }, "it keeps what it has");
  await until("it has moved", () => cache.ageMs() < virtualClock.monotonicMs() - lostMs);
  assert.deepEqual(valuesOf(cache), { "a/new": "1", "a/same": "1" });
  assert.deepEqual(
    changes,
    [
      [undefined, "1"],
      ["1", undefined],
    ],
    "only differences are reported",
  );

  cluster.heal();
  servers[1].isListening = false;
  await servers[1].app.close();
  await cluster.propose(3, set("a/new", "2"));
  await until("it has the next one", () => cache.get("a/new")?.value === "2");
});

test("creating a cache fails if the request is refused or aborted, or no datacenter is reachable", async (t) => {
  const error = { code: "badRequest", message: "not known here", where: "query" };
  const stub = virtualStub(t, () => ({ status: 400, body: { error } }));
  const refused = virtualClient(t, { endpoints: [stub.url] });
  const unreachable = virtualClient(t, { endpoints: ["http://down-1.test", "http://down-2.test"] });
  await assert.rejects(
    refused.cache("a"),
    (thrown) => thrown instanceof NothingHappened && thrown.code === "badRequest",
  );
  await assert.rejects(
    unreachable.cache("a", { timeoutMs: 500 }),
    (thrown) => thrown instanceof NothingHappened,
  );
  await assert.rejects(refused.cache("a", { signal: AbortSignal.abort() }), NothingHappened);
});

test("the timeout of a cache names the last error of its watch or its list, or else the quorum", async (t) => {
  let refused = null;
  const { cluster, urlOf } = await virtualDatacenters(t, {}, (app) =>
    app.addHook("onRequest", async ({ url }, reply) => {
      if (url.startsWith(refused))
        await reply.code(429).send({ error: { code: "overloaded", message: `no ${refused}` } });
    }),
  );
  for (refused of ["/v1/watch", "/v1/kv"])
    for (const endpoints of [[urlOf(1)], [urlOf(1), "http://down.test"]]) {
      const options = refused === "/v1/kv" ? { timeoutMs: 4_000 } : {};
      const error = await virtualClient(t, { endpoints })
        .cache("a/", options)
        .catch((thrown) => thrown);
      assert.deepEqual([error.code, error.cause?.code], ["timeout", "overloaded"]);
      assert.ok(error.message.endsWith(`${urlOf(1)} failed with overloaded: no ${refused}`));
    }
  cluster.isolate(2);
  refused = null;
  await assert.rejects(virtualClient(t, { endpoints: [urlOf(2)] }).cache("a/"), /have a quorum/);
});

test("a cache loads and follows busy counters at a learner", async (t) => {
  const cluster = await formed(t, { datacenters: 4, voters: 3 });
  await cluster.join(4);
  const { replica, store } = cluster.process(4);
  let refusals = 0;
  // Whether a linearizable list meets an add in flight depends on timing. Here it always does.
  const list = (input) => {
    if (input.read !== "linearizable") return replica.list(input);
    refusals++;
    return Promise.reject(new EpoxyError("notReady", "a busy counter", { reason: "needsVoter" }));
  };
  const { url } = await virtualServer(t, { replica: { ...replica, list }, store });
  const add = () => cluster.propose(1, { kind: "add", key: "n", delta: 1n });
  await virtualClock.sleep(2_000);
  await add();
  const cache = await virtualClient(t, { endpoints: [url] }).cache("n", { timeoutMs: 3_000 });
  assert.deepEqual([cache.get("n")?.value, refusals > 0], ["1", true]);
  await add();
  await until("it has the sum", () => cache.get("n")?.value === "2");
});

test("a running cache that is rejected reports that once, keeps its keys, and recovers when it is accepted again", async (t) => {
  const cluster = await formed(t);
  let isRevoked = false;
  let rejections = 0;
  const server = await virtualServer(
    t,
    { replica: cluster.replica(1), store: cluster.process(1).store },
    (app) =>
      app.addHook("onRequest", async (_request, reply) => {
        if (!isRevoked) return;
        rejections++;
        await reply
          .code(401)
          .send({ error: { code: "unauthenticated", message: "unknown token" } });
      }),
  );
  const client = virtualClient(t, { endpoints: [server.url] });
  const warn = t.mock.method(console, "warn", () => undefined);
  await cluster.propose(1, set("a/1", "old"));
  const errors: Error[] = [];
  const caches = await Promise.all([
    client.cache("a/", { error: (error) => errors.push(error) }),
    client.cache("a/"),
  ]);

  isRevoked = true;
  server.resetConnections();
  await until(
    "both have been rejected repeatedly",
    () => rejections >= 5 && errors.length > 0 && warn.mock.callCount() > 0,
  );
  assert.deepEqual(
    errors.map((error) => error instanceof NothingHappened && error.code),
    ["unauthenticated"],
  );
  assert.match(
    warn.mock.calls.map((call) => call.arguments[0]).join("\n"),
    /^epoxy: the cache of "a\/" is stale .*: unknown token$/,
  );
  assert.deepEqual(caches.map(valuesOf), [{ "a/1": "old" }, { "a/1": "old" }]);

  isRevoked = false;
  await cluster.propose(1, set("a/1", "new"));
  await until("both are up to date", () =>
    caches.every((cache) => cache.get("a/1")?.value === "new"),
  );
});

test("caches that fail together do not reconnect together", async (t) => {
  const endpoints = [1, 2].map(() => virtualStub(t, () => ({ status: 503 })).url);
  async function longestDelayMs(random: number): Promise<number> {
    const runtime = { ...virtualRuntime(t), random: () => random };
    const sleep = t.mock.method(runtime, "sleep");
    const client = virtualClient(t, { endpoints }, { runtime });
    await assert.rejects(client.cache("a/", { timeoutMs: 30_000 }));
    // The probes of failed endpoints run in the background, with a backoff of their own.
    const foreground = sleep.mock.calls.filter((call) => call.arguments[2] !== "mayEnd");
    return Math.max(...foreground.map((call) => call.arguments[0]));
  }
  assert.equal(await longestDelayMs(0), 2_500);
  assert.equal(await longestDelayMs(0.5), 3_750);
});
