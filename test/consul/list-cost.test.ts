/** A list costs what it returns: CONSUL 6a, 7a and 8a. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { until } from "../support/virtual-cluster.ts";
import { consulCluster, nowMs, sleep } from "./virtual-gateways.ts";

const ROUND_TRIP_MS = 200;
const SET = [{ kind: "set", value: "" }];
const DELETE = [...SET, { kind: "delete" }];

async function fill(native, prefix, count, steps) {
  const commands = Array.from({ length: count }, (_, i) =>
    steps.map((step) => ({ ...step, key: prefix + i })),
  ).flat();
  while (commands.length > 0) await native.propose(commands.splice(0, 500));
}

/** Awaits `observe` with the number of keys before each read of datacenter 1's store. */
function observeReads(cluster, observe) {
  const { store } = cluster.process(1);
  const { read } = store;
  store.read = async (kind, ids) => {
    if (kind === "value") await observe(ids.length);
    return read(kind, ids);
  };
}

test("a list takes one round trip, and when repeated reads neither tombstones nor subtrees", async (t) => {
  const { cluster, gatewayAt, native } = await consulCluster(t);
  await fill(native, "jobs/", 1_500, DELETE);
  await fill(native, ".consul/sessions/", 500, DELETE);
  await fill(native, "tree/deep/", 1_100, SET);
  await fill(native, "jobs/", 10, SET);
  const gateway = await gatewayAt(1);
  let records = 0;
  observeReads(cluster, (count) => (records += count));
  cluster.intercept(() => ROUND_TRIP_MS);
  const assertCost = async (path, length, recordsMax) => {
    const startMs = nowMs();
    const before = records;
    assert.equal((await gateway.send("GET", `/v1/${path}`)).json.length, length, path);
    assert.equal(Math.floor((nowMs() - startMs) / ROUND_TRIP_MS), 1, path);
    assert.ok(
      length <= records - before && records - before <= recordsMax,
      `${path} read ${records - before} records`,
    );
  };
  await gateway.get("k");
  const lengths = {
    "kv/jobs/?recurse": 10,
    "kv/?keys&separator=/": 2,
    "kv/tree/?keys&separator=/": 1,
    "session/list": 0,
  };
  for (const [path, length] of Object.entries(lengths))
    for (const recordsMax of [3_000, 30]) await assertCost(path, length, recordsMax);
  await gateway.remove("jobs/5");
  await assertCost("kv/jobs/?recurse", 9, 150);
  await assertCost("kv/tree/?keys", 1_100, 1_500);
});

test("a first list succeeds although its scan outlasts the timeout of a request", async (t) => {
  const { cluster, gatewayAt, native } = await consulCluster(t);
  await fill(native, "jobs/", 1_000, DELETE);
  await native.put("jobs/last", "");
  const slow = await gatewayAt(1);
  const usual = await gatewayAt(2);
  observeReads(cluster, (count) => sleep(10 * count));
  const startMs = nowMs();
  const { json, index } = await slow.get("jobs/?keys");
  assert.ok(nowMs() - startMs > 10_000);
  assert.deepEqual([json, index], [["jobs/last"], (await usual.get("jobs/?keys")).index]);
});

test("lists and their indexes do not depend on the page size", async (t) => {
  const { cluster, gatewayAt, native } = await consulCluster(t);
  const gateway = await gatewayAt(1);
  await fill(native, "é/gone/", 200, DELETE);
  for (const prefix of ["-", ".consul/other/", ".d/", "é/a/", "é/b/c/"])
    await fill(native, prefix, 11, SET);
  for (const key of ["é/", "é/b/", "z".repeat(1_024), "{"]) await native.put(key, "");
  for (const last of ["", "1", "2"])
    await native.put(Buffer.from(`binary/\xff${last}`, "latin1"), "");
  await sleep(100);
  assert.deepEqual((await gateway.get("%C3%A9/?keys&separator=/")).json, ["é/", "é/a/", "é/b/"]);
  const { pageBytesMax } = cluster.limits;
  for (const path of [
    "?recurse",
    "?keys&separator=/",
    "?keys&separator=.",
    "%C3%A9/?keys&separator=/c&stale",
  ]) {
    cluster.limits.pageBytesMax = pageBytesMax;
    const expected = await gateway.get(path);
    cluster.limits.pageBytesMax = 40;
    const actual = await gateway.get(path);
    assert.equal(expected.status, 200);
    for (const field of ["status", "index", "bytes"])
      assert.deepEqual(actual[field], expected[field], `${field} of ${path}`);
  }
});

for (const [sessions, status] of [
  [2, 200],
  [1, 429],
]) {
  test(`with a limit of ${sessions}, a second session gets ${status} without waiting for the list after a failover`, async (t) => {
    const { gatewayAt, servers } = await consulCluster(t);
    const gateway = await gatewayAt([1, 2], { capacity: { blockedQueries: 1, sessions } });
    await gateway.session({ TTL: "1h" });
    await sleep(200);
    let resume = null;
    gateway.before(/prefix=\.consul/, () => new Promise((resolve) => (resume = resolve)));
    servers[0].isListening = false;
    servers[0].resetConnections();
    await until("the list has begun", () => resume !== null);
    const response = await Promise.race([
      gateway.send("PUT", "/v1/session/create", { TTL: "10s" }),
      sleep(500),
    ]);
    resume();
    assert.equal(response?.status, status);
  });
}
