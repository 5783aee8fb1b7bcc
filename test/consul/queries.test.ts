/** Blocking queries: CONSUL 9 and 10. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { consulCluster, nowMs, sleep } from "./virtual-gateways.ts";

/** Starts a blocking query, and returns once it waits. */
async function block(gateway, path, wait = "1m") {
  const { index } = await gateway.get(path);
  const response = gateway.get(`${path}&index=${index}&wait=${wait}`).catch(() => null);
  await sleep(200);
  return { index, within: (ms) => Promise.race([response, sleep(ms).then(() => null)]) };
}

for (const path of ["p/k?", "p/k?stale", "p/?recurse", "p/?keys&stale"]) {
  test(`${path} returns after a change in its range, and no other write makes it read`, async (t) => {
    const { gatewayAt, native } = await consulCluster(t);
    const gateway = await gatewayAt(1);
    await sleep(1_000);
    const query = await block(gateway, path);
    gateway.sent.length = 0;
    for (const key of ["p", "q/k"]) await native.put(key, "");
    assert.equal(await query.within(3_000), null);
    assert.deepEqual(gateway.sent, []);
    await native.put("p/k", "");
    assert.ok((await query.within(500)).index > query.index);
  });
}

test("a query returns at its deadline, when the gateway stops, and at once if its index is from another history", async (t) => {
  const gateway = await (await consulCluster(t)).gatewayAt(1);
  const query = await block(gateway, "k?", "2s");
  assert.equal(await query.within(1_700), null);
  assert.equal((await query.within(200)).index, query.index);
  const startMs = nowMs();
  for (const mode of ["stale", "consistent"])
    await gateway.get(`k?${mode}&wait=5s&index=${query.index + 5}`);
  assert.ok(nowMs() - startMs < 200);
  const last = await block(gateway, "k?");
  void gateway.app.close();
  assert.notEqual(await last.within(200), null);
});

test("queries that one change wakes share a read", async (t) => {
  const { gatewayAt, native } = await consulCluster(t);
  const gateway = await gatewayAt(1);
  const queries = await Promise.all(Array.from({ length: 20 }, () => block(gateway, "p/?recurse")));
  gateway.sent.length = 0;
  await native.put("p/k", "");
  for (const query of queries) assert.equal((await query.within(500)).status, 200);
  assert.equal(gateway.sent.filter((text) => text.includes("summary")).length, 2);
});

test("CONSUL 9: a stale query that reads a lagging datacenter misses no change", async (t) => {
  const { cluster, urlOf, gatewayAt, native } = await consulCluster(t);
  const gateway = await gatewayAt(1);
  const query = await block(gateway, "k?stale");
  cluster.isolate(3);
  gateway.before(/reads/, async (request) =>
    Object.assign(request, { url: request.url.replace(urlOf(1), urlOf(3)) }),
  );
  await native.put("k", "");
  assert.equal((await query.within(500))?.status, 200);
});

for (const fault of ["partitioned", "paused"]) {
  const inject = ({ cluster, servers }) => {
    cluster.isolate(1);
    servers[0].isPaused = fault === "paused";
  };

  test(`CONSUL 10: a query and three retries fail within the shortest session if the datacenter is ${fault}`, async (t) => {
    const all = await consulCluster(t);
    const gateway = await all.gatewayAt(1);
    const query = await block(gateway, "lock?consistent");
    const startMs = nowMs();
    inject(all);
    assert.equal((await query.within(10_000))?.status, 500);
    for (let retry = 0; retry < 3; retry++)
      assert.equal((await gateway.get("lock?consistent")).status, 500);
    assert.ok(nowMs() - startMs < 20_000);
    assert.equal((await gateway.send("GET", "/readyz")).status, 503);
    assert.equal((await gateway.send("GET", "/v1/status/leader")).json, "");
    if (fault === "partitioned") assert.equal((await gateway.get("lock?stale")).status, 404);
  });

  test(`CONSUL 10: a query moves on from a datacenter that is ${fault}`, async (t) => {
    const all = await consulCluster(t);
    const query = await block(await all.gatewayAt([1, 2, 3]), "k?");
    inject(all);
    assert.equal(await query.within(15_000), null);
    await all.native.put("k", "");
    assert.equal((await query.within(500))?.status, 200);
  });
}

test("blocked queries are limited, and a client that leaves frees its place", async (t) => {
  const gateway = await (await consulCluster(t)).gatewayAt(1, {
    capacity: { blockedQueries: 1, sessions: 1 },
  });
  await block(gateway, "a?");
  assert.equal((await (await block(gateway, "b?")).within(1)).status, 429);
  gateway.host.resetConnections();
  assert.equal((await (await block(gateway, "b?", "1s")).within(1_000)).status, 404);
});

test("CONSUL 9a: equal queries that arrive one by one share a check, and all see the next change", async (t) => {
  const { cluster, gatewayAt } = await consulCluster(t);
  const gateway = await gatewayAt(1);
  const { index } = await gateway.get("p/?recurse");
  cluster.intercept(() => 70);
  const arriveInTurn = () =>
    Array.from({ length: 20 }, (_, i) =>
      sleep(10 * i).then(() => gateway.get(`p/?recurse&index=${index}`)),
    );
  gateway.sent.length = 0;
  const waiting = arriveInTurn();
  await sleep(1_000);
  assert.equal(gateway.sent.filter((text) => text.includes("summary")).length, 2);
  const startMs = nowMs();
  await gateway.put("p/k");
  for (const query of waiting) assert.equal((await query).status, 200);
  for (const outdated of arriveInTurn()) assert.equal((await outdated).status, 200);
  assert.ok(nowMs() - startMs < 2_000);
});

test("CONSUL 9a: a query that arrives after the change does not share a check from before it", async (t) => {
  const { gatewayAt } = await consulCluster(t);
  const gateway = await gatewayAt(1);
  await gateway.put(`k?acquire=${await gateway.session()}`);
  await sleep(200);
  const { index } = await gateway.get("k");
  // The first query has read the key, and still waits for the session of its holder.
  gateway.before(/sessions.*linearizable/, () => sleep(1_000));
  const first = gateway.get(`k?index=${index}`);
  await sleep(200);
  await gateway.put("k", "changed");
  await sleep(200);
  const second = await Promise.race([gateway.get(`k?index=${index}`), sleep(3_000)]);
  assert.equal(second?.index, (await first).index);
});
