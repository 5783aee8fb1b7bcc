/** `client.cache` over the real routes of three datacenters in this process. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { type Cache, createClient, type KeyAnswer, NothingHappened } from "../../client/client.ts";
import type { Key } from "../../protocol/types.ts";
import { freeUrl, startStub } from "../cli/api-stub.ts";
import { fakeApp } from "../server/fake-replica.ts";
import { formed, set, until } from "../support/memory-cluster.ts";

async function connect(t: TestContext) {
  const cluster = await formed(t);
  const apps = [1, 2, 3].map((site) => fakeApp({ replica: cluster.replica(site), store: cluster.process(site).store }).app);
  const urls = await Promise.all(apps.map((app) => app.listen({ host: "127.0.0.1", port: 0 })));
  const client = createClient({ endpoints: urls });
  t.after(async () => {
    await client.close();
    await Promise.all(apps.map((app) => app.close()));
  });
  return { cluster, apps, urls, client };
}
const valuesOf = (cache: Cache) => Object.fromEntries([...cache.entries()].map(({ key, value }) => [key, value]));

test("has every write that was answered before it was made, and then each new one", async (t) => {
  const { cluster, client } = await connect(t);
  for (let i = 0; i < 3; i++) await cluster.propose(3, set(`a/${i}`, `${i}`));
  await cluster.propose(3, set("b", "other"));
  const changes: (readonly [KeyAnswer | null, KeyAnswer | null])[] = [];
  const cache = await client.cache("a/", { change: (now, before) => changes.push([now, before]) });
  assert.deepEqual(valuesOf(cache), { "a/0": "0", "a/1": "1", "a/2": "2" });
  assert.equal(changes.length, 3);
  await cluster.propose(2, set("a/0", "new"));
  await cluster.propose(2, { kind: "delete", key: "a/1" as Key });
  await until("the copy has them", () => changes.length === 5);
  assert.deepEqual(changes.slice(3), [
    [
      { key: "a/0", value: "new", version: 2 },
      { key: "a/0", value: "0", version: 1 },
    ],
    [null, { key: "a/1", value: "1", version: 1 }],
  ]);
  assert.deepEqual(cache.get("a/0"), { key: "a/0", value: "new", version: 2 });
  assert.deepEqual([cache.get("a/1"), cache.get("b")], [null, null]);

  const writtenMs = performance.now();
  await cluster.propose(2, set("a/2", "last"));
  await until("it is young enough", () => cache.ageMs() < performance.now() - writtenMs);
  assert.equal(cache.get("a/2")?.value, "last");
  cache.end();
});

test("moves on where its datacenter is lost, and where that has lost the others, and says how old it is meanwhile", async (t) => {
  const { cluster, apps, client } = await connect(t);
  await cluster.propose(1, set("a/gone", "1"));
  await cluster.propose(1, set("a/same", "1"));
  const changes: (readonly [unknown, unknown])[] = [];
  const cache = await client.cache("a/", { change: (now, before) => changes.push([now?.value, before?.value]) });
  changes.length = 0;

  cluster.isolate(1);
  await cluster.propose(2, { kind: "delete", key: "a/gone" as Key });
  await cluster.propose(2, set("a/new", "1"));
  const lostMs = performance.now();
  await until("it is older than that", () => cache.ageMs() >= performance.now() - lostMs);
  assert.deepEqual(valuesOf(cache), { "a/gone": "1", "a/same": "1" }, "it keeps what it has");
  await until("it has moved", () => cache.ageMs() < performance.now() - lostMs);
  assert.deepEqual(valuesOf(cache), { "a/new": "1", "a/same": "1" });
  assert.deepEqual(
    changes,
    [
      [undefined, "1"],
      ["1", undefined],
    ],
    "only what differs is told",
  );

  cluster.heal();
  const [, second, third] = apps;
  await second?.close();
  await cluster.propose(3, set("a/new", "2"));
  await until("it has the next one", () => cache.get("a/new")?.value === "2");
  assert.ok(third !== undefined);
});

test("a request that is refused, and datacenters that cannot be reached, end it at once or in time", async (t) => {
  const older = { code: "badRequest", message: "not known here", where: "query" };
  const stub = await startStub(() => ({ status: 400, body: { error: older } }));
  const [refused, away] = [createClient({ endpoints: [stub.url] }), createClient({ endpoints: [await freeUrl(), await freeUrl()] })];
  t.after(() => Promise.all([refused.close(), away.close(), stub.close()]));
  await assert.rejects(
    refused.cache("a"),
    (thrown) => thrown instanceof NothingHappened && /does not know progress: upgrade/.test(thrown.message),
  );
  await assert.rejects(away.cache("a", { timeoutMs: 500 }), (thrown) => thrown instanceof NothingHappened);
  await assert.rejects(refused.cache("a", { signal: AbortSignal.abort() }), NothingHappened);
});

test("a running cache that is rejected reports that once, keeps its keys, and recovers when it is accepted again", async (t) => {
  const cluster = await formed(t);
  const { app } = fakeApp({ replica: cluster.replica(1), store: cluster.process(1).store });
  let isRevoked = false;
  let rejections = 0;
  app.addHook("onRequest", async (_request, reply) => {
    if (!isRevoked) return;
    rejections++;
    await reply.code(401).send({ error: { code: "unauthenticated", message: "unknown token" } });
  });
  const client = createClient({ endpoints: [await app.listen({ host: "127.0.0.1", port: 0 })], timeoutMs: 60_000 });
  t.after(async () => {
    await client.close();
    await app.close();
  });
  const warn = t.mock.method(console, "warn", () => undefined);
  await cluster.propose(1, set("a/1", "old"));
  const errors: Error[] = [];
  const caches = await Promise.all([client.cache("a/", { error: (error) => errors.push(error) }), client.cache("a/")]);

  isRevoked = true;
  app.server.closeAllConnections();
  await until("both have been rejected repeatedly", () => rejections >= 5 && errors.length > 0 && warn.mock.callCount() > 0);
  assert.deepEqual(
    errors.map((error) => error instanceof NothingHappened && error.code),
    ["unauthenticated"],
  );
  assert.match(warn.mock.calls.map((call) => call.arguments[0]).join("\n"), /^epoxy: the cache of "a\/" is stale .*: unknown token$/);
  assert.deepEqual(caches.map(valuesOf), [{ "a/1": "old" }, { "a/1": "old" }]);

  isRevoked = false;
  await cluster.propose(1, set("a/1", "new"));
  await until("both are up to date", () => caches.every((cache) => cache.get("a/1")?.value === "new"));
});
