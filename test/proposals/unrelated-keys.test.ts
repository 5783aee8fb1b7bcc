/**
 * PROPOSAL 53c and 60, LATENCY 68: a contended key neither delays nor unbatches the requests on
 * other keys.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { virtualClock } from "../support/virtual-clock.ts";
import { bytes, codeOf, formed, set } from "../support/virtual-cluster.ts";

const { sleep, monotonicMs: nowMs } = virtualClock;
const ROUND_TRIP_MS = 20;
const LEASE = "1".repeat(32);
const get = (key) => ({ kind: "get", key });
const absent = (key) => ({ key, expect: { kind: "oneOf", values: [null] } });
const checked = (checks, key) => ({
  kind: "txn",
  checks: checks.map(absent),
  commands: [set(key, "v")],
});
const attach = (key) => ({ kind: "attach", key, lease: LEASE, expect: null, value: bytes("v") });
const keysOf = (prefix) => Array.from({ length: 16 }, (_, i) => `${prefix}/${i}`);

/**
 * Recoveries are lost, so a request that is drawn in fails, however soon a recovery would begin.
 */
async function contending(t) {
  const cluster = await formed(t);
  let isStalling = false;
  let reached = [];
  cluster.intercept(({ from, to, request: { kind } }) => {
    if (kind === "recover") return "lost";
    if (isStalling && from === 3 && kind === "preAccept")
      return reached.includes(to) ? "replyLost" : "lost";
    return ROUND_TRIP_MS;
  });
  const propose = (commands, idempotencyKey = null) =>
    cluster
      .replica(1)
      .propose({ commands: [commands].flat(), idempotencyKey, timeoutMs: 5 * ROUND_TRIP_MS });
  return {
    cluster,
    propose,
    /** The error codes of requests that arrive at datacenter 1 together. */
    codesOf: (...commands) => Promise.all(commands.map((command) => codeOf(propose(command)))),
    /** Leaves a command of datacenter 3 undecided, and known only to these voters. */
    async stall(command, voters = [1, 2]) {
      isStalling = true;
      reached = voters;
      await codeOf(cluster.propose(3, command, 5));
    },
    /** Makes a request of datacenter 1 take the slow path, by a concurrent write of `key`. */
    async race(key, commands, idempotencyKey = null) {
      const rival = cluster.propose(2, set(key, "rival"));
      await sleep(5);
      assert.equal((await propose(commands, idempotencyKey)).path, "slow");
      await rival;
    },
  };
}

const countInstances = async (proposals) =>
  new Set((await Promise.all(proposals)).map(({ instance }) => instance)).size;

for (const [shared, write] of [
  ["a lease", attach],
  ["a check", (key) => checked(["session"], key)],
  [
    "a check, and only checks the stalled key",
    (key) => checked(["session", key], `result/${key}/${nowMs()}`),
  ],
]) {
  test(`68: a write does not wait for a stalled request that shares ${shared}`, async (t) => {
    const { propose, codesOf, stall } = await contending(t);
    await propose({ kind: "grantLease", lease: LEASE, ttlMs: 60_000 });
    await stall(set("hot", "v"), [2]);
    assert.deepEqual(await codesOf(write("hot")), ["outcomeUnknown"]);
    assert.deepEqual(await codesOf(write("hot"), write("cold"), set("plain", "v")), [
      "outcomeUnknown",
      "none",
      "none",
    ]);
  });
}

test("68: a write does not wait for a stalled key because it checks another contended key", async (t) => {
  const { codesOf, stall, race } = await contending(t);
  await race("config", checked(["config"], "first"));
  await stall(set("hot", "v"));
  assert.deepEqual(await codesOf(checked(["config"], "hot"), checked(["config"], "cold")), [
    "outcomeUnknown",
    "none",
  ]);
});

test("68: transactions that only check a contended key share one instance, apart from other writes", async (t) => {
  const { propose, race } = await contending(t);
  const transactions = keysOf("own").map((key) => checked(["session", "config"], key));
  await race("config", transactions);
  assert.equal(
    await countInstances(
      [...transactions, checked(["session"], "own/0")].map((command) => propose(command)),
    ),
    2,
  );
});

test("68: idempotency buckets do not split a batch", async (t) => {
  const { propose, race } = await contending(t);
  for (const idempotencyKey of keysOf("request"))
    await race("hot", set("hot", "v"), idempotencyKey);
  assert.equal(await countInstances(keysOf("cold").map((key) => propose(set(key, "v"), key))), 1);
});

test("68: after a slow delete of many keys, only the key with the conflict is batched apart", async (t) => {
  const { propose, race } = await contending(t);
  const keys = keysOf("folder");
  await race(
    keys[3],
    keys.map((key) => ({ kind: "delete", key })),
  );
  const writes = keys.map((key) => propose(set(key, "v")));
  assert.deepEqual(
    [await countInstances(writes), await countInstances(writes.toSpliced(3, 1))],
    [2, 1],
  );
});

test("68: transactions on pairs of contended keys take no more instances than there are keys", async (t) => {
  const { cluster, race } = await contending(t);
  const keys = keysOf("account").slice(0, 6);
  for (const key of keys) await race(key, set(key, "v"));
  const pairs = keys.flatMap((from) => keys.map((to) => cluster.propose(1, checked([from], to))));
  assert.equal(await countInstances(pairs), keys.length);
});

test("53c: of the requests on one contended key, only those that conflict with the overdue instance are held back", async (t) => {
  const { codesOf, stall, race } = await contending(t);
  await race("config", get("config"));
  await stall(checked(["config"], "hot"));
  await codesOf(set("hot", "v"), get("config"));
  await sleep(400);
  assert.deepEqual(await codesOf(set("config", "v"), checked(["config"], "cold")), [
    "notReady",
    "none",
  ]);
});

test("60: reads beside a stalled key take one round trip, and share queries with it again once it is quiet", async (t) => {
  const { cluster, stall } = await contending(t);
  await stall(set("hot", "v"), [2]);
  await codeOf(cluster.read(1, "hot", 100));
  const startMs = nowMs();
  const hot = cluster.read(1, "hot");
  await cluster.read(1, "cold");
  assert.ok(nowMs() - startMs < 2 * ROUND_TRIP_MS);

  let queried = [];
  cluster.intercept(({ request }) => {
    if (request.kind === "readIndex") queried = request.footprints;
    return "deliver";
  });
  await hot;
  for (let i = 0; i < 5; i++) await Promise.all([cluster.read(1, "hot"), cluster.read(1, "cold")]);
  assert.equal(queried.length, 2);
});

for (const [payload, voters, queries] of [
  ["known", [1, 2], [2]],
  ["unknown", [2], [2, 1, 1]],
]) {
  test(`60: of two reads that share a query, only one waits for a write whose payload is ${payload}`, async (t) => {
    const { cluster, stall } = await contending(t);
    await stall(set("hot", "v"), voters);
    await sleep(ROUND_TRIP_MS);
    const keysQueried = [];
    cluster.intercept(({ to, request }) => {
      if (request.kind === "readIndex" && to === 2) keysQueried.push(request.footprints.length);
      return request.kind === "readIndex" ? ROUND_TRIP_MS : "lost";
    });
    const codes = ["hot", "cold"].map((key) => codeOf(cluster.read(1, key, 10 * ROUND_TRIP_MS)));
    assert.deepEqual(await Promise.all(codes), ["noQuorum", "none"]);
    assert.deepEqual(keysQueried, queries);
  });
}
