/**
 * Small data that is kept for long retains no larger buffer: Node's Buffer pool, a network chunk,
 * or the rest of a change.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { get } from "node:http";
import { test } from "node:test";
import { parseEvents } from "../../epoxy-client/src/watch/events.ts";
import { createRecentChanges } from "../../server/routes/watch/recent-changes.ts";
import { consulCluster } from "../consul/virtual-gateways.ts";
import { put } from "../proposals/store-harness.ts";
import { assertRetainsLittle, retainedBytes } from "../support/retention.ts";
import { virtualClock as clock } from "../support/virtual-clock.ts";
import { formed, set } from "../support/virtual-cluster.ts";
import { virtualServer } from "../support/virtual-servers.ts";
import { until } from "../support/wait.ts";
import { anInstance, fakeApp, fakeChanges } from "./fake-replica.ts";

async function serve(t, options = {}) {
  const cluster = await formed(t, { datacenters: 1, ...options });
  const { replica, store } = cluster.process(1);
  const { app } = await virtualServer(t, { replica, store });
  return {
    cluster,
    store,
    app,
    watched: createRecentChanges({ replica, store, clock, limits: cluster.limits }),
  };
}

const proposal = (command) => ({
  method: "POST",
  url: "/v1/proposals",
  payload: { commands: [command] },
});
const writes = {
  PUT: (key) => ({ method: "PUT", url: `/v1/kv/${key}`, payload: "small" }),
  "proposal in base64": (key) => proposal({ kind: "set", key, value: { base64: "/wA=" } }),
  "condition on a value": (key) =>
    proposal({ kind: "checkAndSet", key, expectOneOf: [null, "small"], newValue: null }),
  "multiplexed PUT": (key) => ({
    method: "POST",
    url: "/v1/joined",
    payload: { requests: [{ method: "PUT", path: `/v1/kv/${key}`, body: "small" }] },
  }),
};
for (const [name, requestOf] of Object.entries(writes))
  test(`a ${name} retains no pool`, async (t) => {
    const { app } = await serve(t);
    await assertRetainsLittle(async (i) =>
      assert.match((await app.inject(requestOf(`k${i}`))).body, /"instance"/),
    );
  });

test("the cached text of a watch event retains no pool", async (t) => {
  const { cluster, store, watched } = await serve(t);
  const position = await store.lastChange();
  const commands = Array.from({ length: 200 }, (_, i) => set(`k${i}`, "small"));
  await cluster.replica(1).propose({ commands, idempotencyKey: null, timeoutMs: 10_000 });
  const events = (await watched.after(position)).flatMap((change) => change.events);
  await assertRetainsLittle((i) => events[i].text(false));
});

for (const omitPreviousValues of [true, false])
  test(`the cached events of a delete ${omitPreviousValues ? "do not retain its values" : "count its previous values"}`, async (t) => {
    const { cluster, store, watched } = await serve(t, { omitPreviousValues });
    await cluster.propose(1, set("k", "v".repeat(1_000_000)));
    const position = await store.lastChange();
    await cluster.propose(1, { kind: "set", key: "k", value: null });
    const before = await retainedBytes();
    const changes = await watched.after(position);
    assert.ok(
      (await retainedBytes()) - before < 500_000 + (omitPreviousValues ? 0 : changes[0].bytes),
    );
    assert.equal(changes.flatMap(({ events }) => events).length, 1);
  });

test("the events that are queued for a stalled watcher retain no Buffer pool", async (t) => {
  const store = fakeChanges();
  const { app } = fakeApp({ store });
  t.after(() => app.close());
  const request = get(`${await app.listen({ host: "127.0.0.1", port: 0 })}/v1/watch`);
  const [[socket]] = await Promise.all([once(app.server, "connection"), once(request, "response")]);
  socket.cork();
  await assertRetainsLittle(async (i) => {
    const queued = socket.writableLength;
    store.push({ instance: anInstance, writes: [put(`k${i}`, null, 1)] });
    await until("the event is queued", () => socket.writableLength > queued);
  }).finally(() => socket.destroy());
});

test("a write through the gateway, a query that it blocks and the client's results retain no pool", async (t) => {
  const { gatewayAt, native } = await consulCluster(t);
  const gateway = await gatewayAt(1);
  await assertRetainsLittle(async (i) => {
    await gateway.put(`k${i}`, Buffer.from([0xfe, i]));
    gateway.get(`k${i}?index=${(await gateway.get(`k${i}`)).index}`).catch(() => {});
    return [await native.get(`k${i}`), await native.raw(`/v1/kv/k${i}`)];
  });
});

test("an event that the client yields does not retain the text of its chunk", async () => {
  async function* chunks(i: number) {
    yield Buffer.from(
      `: ${"x".repeat(60_000)}\nevent: put\nid: 0123456789ab:0-${i}\ndata: {"key":"a/key/of/some/length"}\n\n`,
    );
  }
  await assertRetainsLittle((i) => parseEvents(chunks(i)).next(), "heapUsed");
});
