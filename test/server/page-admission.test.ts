import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed, set, until } from "../support/virtual-cluster.ts";
import { virtualServer } from "../support/virtual-servers.ts";

describe("admission control bounds the pages that are read from the local store", () => {
  const urls = [
    "/v1/kv?prefix=a&read=local",
    "/v1/kv?prefix=a&maxAgeMs=60000",
    "/v1/history?key=a&read=local",
    "/console/keys",
    "/console/key?key=a",
    "/console/leases",
  ];
  for (const url of urls) {
    test(url, async (t) => {
      const cluster = await formed(t, { datacenters: 1 });
      const { replica, store } = cluster.process(1);
      await cluster.propose(1, set("a", "1"));
      // The first read with a bounded age starts the barriers, and later ones are local.
      await replica.readIfFresh("a", 60_000, 1_000);
      await virtualClock.sleep(2_000);
      cluster.datacenter(1).hooks.latency = () => virtualClock.sleep(50);
      const { app } = await virtualServer(t, { replica, store, inFlightMax: 40 });
      const startMs = virtualClock.monotonicMs();
      const send = async () => ({
        status: (await app.inject(url)).statusCode,
        ms: virtualClock.monotonicMs() - startMs,
      });
      const responses = await Promise.all(Array.from({ length: 50 }, send));
      assert.equal(responses.filter(({ status }) => status === 429).length, 10);
      // 32 are read at once, and the others after them.
      const first = responses[31];
      const last = responses[32];
      assert.ok(last.ms - first.ms >= 50, `${first.ms} and ${last.ms} ms`);
    });
  }
});

test("a list with maxAgeMs keeps its deadline while it is queued behind other pages", async (t) => {
  const cluster = await formed(t, { datacenters: 1 });
  const { replica, store } = cluster.process(1);
  await replica.readIfFresh("a", 60_000, 1_000);
  await virtualClock.sleep(2_000);
  cluster.datacenter(1).hooks.latency = () => virtualClock.sleep(1_000);
  const listIfFresh = t.mock.fn(replica.listIfFresh);
  const { app } = await virtualServer(t, { replica: { ...replica, listIfFresh }, store });
  const url = "/v1/kv?prefix=a&maxAgeMs=60000";
  const others = Promise.all(Array.from({ length: 32 }, () => app.inject(url)));
  await until("all slots are taken", () => listIfFresh.mock.callCount() === 32);
  const startMs = virtualClock.monotonicMs();
  const response = await app.inject({ url, headers: { "epoxy-timeout-ms": "100" } });
  const tookMs = virtualClock.monotonicMs() - startMs;
  await others;
  assert.equal(response.json().error.code, "notReady");
  assert.ok(tookMs < 200, `${tookMs} ms`);
  assert.equal(listIfFresh.mock.callCount(), 32, "no page is read after its deadline");
});

test("at most 32 linearizable pages are read at once", async (t) => {
  const cluster = await formed(t, { datacenters: 1 });
  const { replica, store } = cluster.process(1);
  cluster.datacenter(1).hooks.latency = () => virtualClock.sleep(100);
  const { app } = await virtualServer(t, { replica, store });
  const finishedMs = [];
  const list = async () => {
    assert.equal((await app.inject("/v1/kv?prefix=a&read=linearizable")).statusCode, 200);
    finishedMs.push(virtualClock.monotonicMs());
  };
  await Promise.all(Array.from({ length: 50 }, list));
  const together = finishedMs.map((ms) => finishedMs.filter((other) => other === ms).length);
  assert.ok(Math.max(...together) <= 32, `${together}`);
});

test("lists that wait for a quorum do not delay a local one", async (t) => {
  const cluster = await formed(t);
  const { replica, store } = cluster.process(1);
  const { app } = await virtualServer(t, { replica, store });
  cluster.intercept(({ request }) => (request.kind === "readIndexAll" ? 500 : "deliver"));
  let finished = 0;
  const waiting = Array.from({ length: 40 }, () => app.inject("/v1/kv").then(() => finished++));
  await virtualClock.sleep(100);
  const { statusCode } = await app.inject("/v1/kv?read=local");
  assert.deepEqual([statusCode, finished], [200, 0]);
  await Promise.all(waiting);
});

test("linearizable pages that wait for their turn leave the writes their places", async (t) => {
  const cluster = await formed(t, { datacenters: 1 });
  const { replica, store } = cluster.process(1);
  let reading = 0;
  const slowly = (load) => async () => {
    reading++;
    await virtualClock.sleep(1_000);
    return load();
  };
  const list = (input) =>
    replica.list({ ...input, admitPage: (load) => input.admitPage(slowly(load)) });
  const { app } = await virtualServer(t, { replica: { ...replica, list }, store, inFlightMax: 40 });
  const lists = Promise.all(Array.from({ length: 40 }, () => app.inject("/v1/kv")));
  await until("all slots are taken", () => reading >= 32);
  const write = await app.inject({ method: "PUT", url: "/v1/kv/a", payload: "1" });
  assert.equal(write.statusCode, 200);
  await lists;
});

test("a linearizable page that waits too long is refused as overload, not for a lost quorum", async (t) => {
  const cluster = await formed(t, { datacenters: 1 });
  const { replica, store } = cluster.process(1);
  cluster.datacenter(1).hooks.latency = () => virtualClock.sleep(100);
  const { app } = await virtualServer(t, { replica, store });
  const responses = await Promise.all(Array.from({ length: 1_500 }, () => app.inject("/v1/kv")));
  assert.deepEqual(
    new Set(responses.map((response) => response.json().error?.reason ?? response.statusCode)),
    new Set([200, "responseLimit"]),
  );
});
