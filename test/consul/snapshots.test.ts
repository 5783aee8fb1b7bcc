/** Prefix reads: CONSUL 6 to 8. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { consulCluster, op, sleep } from "./virtual-gateways.ts";

const FENCE_WRITE = /"set","key":".consul\/fence/;

for (const [mode, secondPage] of [
  ["consistent", /jobs.*linearizable&cursor/],
  ["stale", /jobs.*local&cursor[^&]*&entries=values/],
]) {
  test(`CONSUL 7: a ${mode} list has a token that moves between two pages exactly once`, async (t) => {
    const { cluster, gatewayAt } = await consulCluster(t);
    const gateway = await gatewayAt(1);
    await gateway.txn(op("set", "jobs/m"), op("set", "jobs/z", "token"));
    cluster.limits.pageBytesMax = 1;
    gateway.before(secondPage, () =>
      gateway.txn(op("delete", "jobs/z"), op("set", "jobs/a", "token")),
    );
    assert.deepEqual(
      (await gateway.get(`jobs/?recurse&${mode}`)).json.map(({ Key }) => Key),
      ["jobs/a", "jobs/m"],
    );
  });
}

for (const prefix of ["", "job", "jobs", "jobs/"]) {
  test(`CONSUL 8: the fence of "${prefix}" is ordered after a write that its datacenter missed`, async (t) => {
    const { cluster, gatewayAt } = await consulCluster(t);
    const one = await gatewayAt(1);
    const two = await gatewayAt(2);
    await sleep(1_000);
    one.before(/linearizable.*summary/, () => two.put("jobs/a"));
    one.before(FENCE_WRITE, async () => {
      cluster.intercept(({ from, to, request }) =>
        from + to === 3 || request.kind === "downloadInstances" ? "lost" : "deliver",
      );
      await two.put("jobs/b");
      void sleep(500).then(() => cluster.intercept(null));
    });
    assert.deepEqual((await one.get(`${prefix}?keys`)).json, ["jobs/a", "jobs/b"]);
  });
}

test("CONSUL 8: a busy list does not wait for a stuck write of another tool", async (t) => {
  const { cluster, gatewayAt } = await consulCluster(t);
  const one = await gatewayAt(1);
  const two = await gatewayAt(2);
  // A hedge must not finish the write either.
  cluster.intercept(({ from, request: { kind } }) =>
    (from === 2 && kind === "preAccept") || kind === "recover" ? "replyLost" : "deliver",
  );
  const stuck = two.put("traefik/route");
  await sleep(100);
  one.before(/linearizable.*summary/, () => one.put("jobs/a"));
  const listed = await Promise.race([one.get("jobs/?keys"), sleep(500)]);
  cluster.intercept(null);
  await stuck;
  assert.deepEqual(listed?.json, ["jobs/a"]);
  assert.match((await one.send("GET", "/metrics")).text, /^epoxy_consul_fences_total 1$/m);
});

test("CONSUL 8: a busy list and writes fail over from a partitioned datacenter", async (t) => {
  const { cluster, gatewayAt } = await consulCluster(t);
  const gateway = await gatewayAt([1, 2]);
  cluster.isolate(1);
  await sleep(6_000);
  await gateway.put("jobs/a");
  const { index } = await gateway.get("jobs/a");
  assert.equal(await gateway.put(`jobs/a?cas=${index}`, "next"), true);
  gateway.before(/linearizable.*summary/, () => gateway.put("jobs/b"));
  assert.deepEqual((await Promise.race([gateway.get("jobs/?keys"), sleep(1_000)]))?.json, [
    "jobs/a",
    "jobs/b",
  ]);
});

test("CONSUL 6: the index of a prefix grows with each write and delete, equally in all datacenters", async (t) => {
  const { gatewayAt } = await consulCluster(t);
  const one = await gatewayAt(1);
  const two = await gatewayAt(2);
  let last = (await one.get("p/?recurse")).index;
  for (const operation of [
    op("set", "p/a"),
    op("set", "p/b"),
    op("delete", "p/a"),
    op("delete", "p/b"),
  ]) {
    await one.txn(operation);
    const { index } = await two.get("p/?recurse");
    assert.ok(index > last);
    last = (await one.get("p/?keys")).index;
    assert.equal(index, last);
  }
});

test("CONSUL 7a: a page from another datacenter waits for its own barrier", async (t) => {
  const { cluster, urlOf, gatewayAt, native } = await consulCluster(t);
  const gateway = await gatewayAt(1);
  await gateway.txn(op("set", "jobs/a"), op("set", "jobs/b"));
  await sleep(100);
  cluster.limits.pageBytesMax = 1;
  cluster.intercept(({ from, to }) => (from === 3 || to === 3 ? 1_000 : "deliver"));
  await native.put("jobs/c", "");
  await sleep(100);
  gateway.before(/barrierAt/, async (request) =>
    Object.assign(request, { url: request.url.replace(urlOf(1), urlOf(3)) }),
  );
  assert.deepEqual((await gateway.get("jobs/?keys")).json, ["jobs/a", "jobs/b", "jobs/c"]);
});

test("CONSUL 8: a deleted key does not return if the watch lags behind the collect", async (t) => {
  const { cluster, urlOf, gatewayAt, native } = await consulCluster(t);
  const gateway = await gatewayAt(1);
  gateway.before(/linearizable.*summary/, async (request) => {
    await native.put("jobs/a", "");
    await sleep(100);
    const isWithheld = ({ from, to, request }) =>
      from + to === 3 || (from === 1 && request.kind === "downloadInstances");
    cluster.intercept((message) => (isWithheld(message) ? "lost" : "deliver"));
    await native.delete("jobs/a");
    void sleep(1_500).then(() => cluster.intercept(null));
    request.url = request.url.replace(urlOf(1), urlOf(2));
  });
  assert.equal((await gateway.get("jobs/?keys")).status, 404);
});

test(`CONSUL 8a: a folder outlives the deletion of its first keys before the fence`, async (t) => {
  const gateway = await (await consulCluster(t)).gatewayAt(1);
  const deleted = ["a/1", "a/2", "b/1", "b/2", "c/1"];
  await gateway.txn(...[...deleted, "a/3"].map((key) => op("set", `jobs/${key}`)));
  // The events of these writes must precede the list.
  await sleep(1_000);
  gateway.before(/jobs.*linearizable/, () => gateway.put("jobs/d/1"));
  gateway.before(FENCE_WRITE, () =>
    gateway.txn(...deleted.map((key) => op("delete", `jobs/${key}`))),
  );
  assert.deepEqual((await gateway.get("jobs/?keys&separator=/")).json, ["jobs/a/", "jobs/d/"]);
});

test("CONSUL 8: the index of a busy list lies between those before and after it", async (t) => {
  const gateway = await (await consulCluster(t)).gatewayAt(1);
  await gateway.txn(op("set", "jobs/a"), op("set", "jobs/b"));
  const before = await gateway.get("jobs/?keys");
  gateway.before(/linearizable.*summary/, () => gateway.remove("jobs/a"));
  gateway.before(FENCE_WRITE, () => gateway.remove("jobs/b"));
  const busy = await gateway.get("jobs/?keys");
  const after = await gateway.get("jobs/?keys");
  assert.equal(busy.status, 404);
  assert.ok(before.index < busy.index && busy.index <= after.index);
});
