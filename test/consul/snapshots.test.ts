/** Prefix reads: CONSUL 6 to 8. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { consulCluster, op, sleep } from "./virtual-gateways.ts";

const FENCE_WRITE = /"set","key":".consul\/fence/;

for (const [mode, secondPage] of [
  ["consistent", /jobs.*linearizable&cursor/],
  ["stale", /jobs.*local&cursor[^&]*&limit=1000&tombstones/],
]) {
  test(`CONSUL 7: a ${mode} list has a token that moves between two pages exactly once`, async (t) => {
    const { cluster, gatewayAt } = await consulCluster(t);
    const gateway = await gatewayAt(1);
    await gateway.txn(op("set", "jobs/m"), op("set", "jobs/z", "token"));
    cluster.limits.pageBytesMax = 1;
    gateway.before(secondPage, () => gateway.txn(op("delete", "jobs/z"), op("set", "jobs/a", "token")));
    assert.deepEqual(
      (await gateway.get(`jobs/?recurse&${mode}`)).json.map(({ Key }) => Key),
      ["jobs/a", "jobs/m"],
    );
  });
}

for (const prefix of ["", "job", "jobs", "jobs/"]) {
  test(`CONSUL 8: the fence of "${prefix}" is ordered after a write that its datacenter missed`, async (t) => {
    const { cluster, gatewayAt } = await consulCluster(t);
    const [one, two] = [await gatewayAt(1), await gatewayAt(2)];
    await sleep(1_000);
    one.before(/linearizable.*tombstones/, () => two.put("jobs/a"));
    one.before(FENCE_WRITE, async () => {
      cluster.intercept(({ from, to, request }) => (from + to === 3 || request.kind === "downloadInstances" ? "lost" : "deliver"));
      await two.put("jobs/b");
      void sleep(500).then(() => cluster.intercept(null));
    });
    assert.deepEqual((await one.get(`${prefix}?keys`)).json, ["jobs/a", "jobs/b"]);
  });
}

test("CONSUL 8: a busy list does not wait for a stuck write of another tool", async (t) => {
  const { cluster, gatewayAt } = await consulCluster(t);
  const [one, two] = [await gatewayAt(1), await gatewayAt(2)];
  cluster.intercept(({ from, request }) => (from === 2 && request.kind === "preAccept" ? "replyLost" : "deliver"));
  const stuck = two.put("traefik/route");
  await sleep(100);
  one.before(/linearizable.*tombstones/, () => one.put("jobs/a"));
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
  gateway.before(/linearizable.*tombstones/, () => gateway.put("jobs/b"));
  assert.deepEqual((await Promise.race([gateway.get("jobs/?keys"), sleep(1_000)]))?.json, ["jobs/a", "jobs/b"]);
});

test("CONSUL 6: the index of a prefix grows with each write and delete, equally in all datacenters", async (t) => {
  const { gatewayAt } = await consulCluster(t);
  const [one, two] = [await gatewayAt(1), await gatewayAt(2)];
  let last = (await one.get("p/?recurse")).index;
  for (const operation of [op("set", "p/a"), op("set", "p/b"), op("delete", "p/a"), op("delete", "p/b")]) {
    await one.txn(operation);
    const { index } = await two.get("p/?recurse");
    assert.ok(index > last);
    last = (await one.get("p/?keys")).index;
    assert.equal(index, last);
  }
});

test("CONSUL 6: a server that refuses to list tombstones fails the read", async (t) => {
  const gateway = await (await consulCluster(t)).gatewayAt(1);
  // An older server refuses this parameter as it does any unknown one.
  gateway.before(/tombstones/, async (request) => Object.assign(request, { url: request.url.replace("tombstones", "tombstones2") }));
  const { status, text } = await gateway.get("p/?recurse");
  assert.equal(status, 500);
  assert.match(text, /upgrade it/);
});
