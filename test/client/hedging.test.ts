/** spec/CLIENT.md, with the real client, routes and replicas in virtual time. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { createClient } from "../../epoxy-client/src/client.ts";
import { until } from "../support/virtual-cluster.ts";
import { hedgingStage, sleep, timeOf } from "./hedging-stage.ts";
import { hold } from "./holding.ts";

const refuse = (reply, status: number, code: string) =>
  reply.code(status).send({ error: { code, message: "refused by the test" } });
const keysOf = ({ entries }) => entries.map(({ key }) => key);
const times = <T>(length: number, run: () => Promise<T>) =>
  Promise.all(Array.from({ length }, run));

async function assertWithin(ms: number, promise: Promise<unknown>): Promise<void> {
  const tookMs = await timeOf(promise);
  assert.ok(tookMs <= ms, `it took ${tookMs} ms`);
}

for (const fault of ["frozen", "partitioned"] as const) {
  test(`CLIENT 1: a client of a ${fault} server reads the latest write in time, and keeps the shortest lease`, async (t) => {
    const { warm, faults, other } = await hedgingStage(t);
    const client = await warm();
    const lease = await client.lease({ ttlMs: 2_000 });
    await sleep(100);
    faults[fault]();
    await other.put("k", "new");
    const reads = times(50, () => client.get("k"));
    await assertWithin(400, reads);
    assert.ok((await reads).every(({ value }) => value === "new"));
    await assertWithin(600, client.list({ read: "linearizable" }));
    await sleep(4_000);
    assert.equal(lease.signal.aborted, false);
    await assertWithin(100, client.put("k", "after the failover"));
  });

  for (const options of [{}, { ordered: true }, { limit: 2 }])
    test(`a waiter with the options ${JSON.stringify(options)} leaves a ${fault} server within a poll and an attempt, however long its timeout is`, async (t) => {
      const { warm, faults, other } = await hedgingStage(t);
      const client = await warm({ timeoutMs: 60_000 });
      const [holder] = await times(options.limit ?? 1, () => hold(other, "job", options));
      const waiting = hold(client, "job", options);
      await sleep(1_000);
      faults[fault]();
      await holder.release();
      // The poll in flight ends after 1,250 ms, and the next one times out after 4,333 ms.
      await assertWithin(5_700, waiting);
    });
}

test("CLIENT 10: without a fault, a standby costs one watch and one read, however long the wait", async (t) => {
  const { warm, other, sent, watched } = await hedgingStage(t);
  await other.elect("job", "leader", { ttlMs: 3_600_000 });
  const costOf = async (hedge) => {
    const leaders = (await warm({ hedge })).leader("job");
    await leaders.next();
    await Promise.race([leaders.next(), sleep(8_000)]);
    await leaders.return(undefined);
    await sleep(100);
    return { sent: [...sent], watched: watched.splice(0) };
  };
  const without = await costOf("off");
  assert.deepEqual(without.watched, [1]);
  const cost = await costOf("reads");
  assert.deepEqual(
    [cost.sent, cost.watched.sort()],
    [
      [...without.sent, 1],
      [1, 2],
    ],
  );
});

test("CLIENT 10: leader() reports each leader once while it leaves a silent server", async (t) => {
  const { warm, faults, other } = await hedgingStage(t);
  await other.put("primary", "first");
  const leaders = (await warm()).leader("primary");
  assert.equal((await leaders.next()).value, "first");
  await sleep(100);
  faults.frozen();
  for (const value of ["second", "third"]) {
    const next = leaders.next();
    await sleep(100);
    await assertWithin(600, Promise.all([other.put("primary", value), next]));
    assert.equal((await next).value, value);
  }
  await leaders.return(undefined);
});

test("CLIENT 1: only the requests that the mode names are hedged", async (t) => {
  const { warm, connect, before, sent } = await hedgingStage(t);
  const cases = [
    [{}, (client) => client.get("k"), [1, 2]],
    [{ hedge: "off" }, (client) => client.get("k"), [1]],
    [{ maxAttempts: 5 }, (client) => client.get("k"), [1]],
    [{}, (client) => client.get("k", { maxAgeMs: 1_000 }), [1]],
    [{ hedge: "all" }, (client) => client.get("k", { maxAgeMs: 1_000 }), [1, 2]],
    [{ hedge: "all" }, (client) => client.get("k", { read: "local" }), [1]],
    [{ hedge: "all" }, (client) => client.get("k", { read: "optimistic" }), [1]],
    [{ hedge: "all" }, (client) => client.list({ read: "local" }), [1]],
    [{ hedge: "all" }, (client) => client.put("large", "v".repeat(20_000)), [1]],
    [{}, () => connect({ hedge: "all" }).put("before the cluster id is known", "v"), [1]],
  ];
  for (const [options, run, expected] of cases) {
    before[1] = null;
    const client = await warm(options);
    before[1] = () => sleep(700);
    await run(client);
    assert.deepEqual(sent, expected, `${JSON.stringify(options)} ${run}`);
  }
  assert.throws(
    () => createClient({ endpoints: ["http://127.0.0.1:1"], hedge: true }),
    /hedge must be "reads", "all" or "off"/,
  );
});

test("CLIENT 2: the delay adapts to a cluster that is always slow", async (t) => {
  const { connect, before, sent } = await hedgingStage(t);
  before[1] = before[2] = () => sleep(700);
  const client = connect();
  for (let i = 0; i < 8; i++) await client.get("k");
  assert.deepEqual(sent.slice(-4), [1, 1, 1, 1]);
});

test("CLIENT 3: hedges that lose stay within the budget", async (t) => {
  const { warm, before, sent } = await hedgingStage(t);
  const client = await warm();
  before[1] = before[2] = () => sleep(2_000);
  const hedgesOf = async (calls: number) => {
    await times(calls, () => client.list({ read: "linearizable" }));
    return sent.splice(0).filter((datacenter) => datacenter === 2).length;
  };
  assert.equal(await hedgesOf(20), 10);
  assert.ok((await hedgesOf(20)) <= 1);
});

test("CLIENT 4: an endpoint that sheds load gets no hedge for a while", async (t) => {
  const { warm, before, sent } = await hedgingStage(t);
  const client = await warm();
  before[1] = () => sleep(1_000);
  before[2] = (reply) => refuse(reply, 429, "overloaded");
  for (const pauseMs of [0, 5_000, 0]) await client.get("k").then(() => sleep(pauseMs));
  assert.deepEqual(sent, [1, 2, 1, 1, 2]);
});

test("CLIENT 5: a hedged write is applied once, though both datacenters propose it", async (t) => {
  const { warm, faults, sent, other } = await hedgingStage(t);
  const client = await warm({ hedge: "all" });
  faults.slow();
  await client.add("counter", 1);
  await sleep(3_000);
  assert.deepEqual([sent, (await other.get("counter")).version], [[1, 2], 1]);
});

test("CLIENT 5: a refusal does not end the call while the other attempt may be applied", async (t) => {
  const { warm, before } = await hedgingStage(t);
  const clients = await times(3, () => warm({ hedge: "all" }));
  before[1] = (reply) => sleep(400).then(() => refuse(reply, 403, "forbidden"));
  before[2] = () => sleep(500);
  assert.equal((await clients[0].put("first", "v")).version, 1);
  before[2] = () => sleep(2_500);
  await assert.rejects(clients[1].put("second", "v", { timeoutMs: 1_000 }), {
    name: "OutcomeUnknown",
  });
  before[1] = () => sleep(500);
  before[2] = (reply) => refuse(reply, 403, "forbidden");
  assert.equal((await clients[2].put("third", "v")).version, 1);
});

test("CLIENT 5: a refusal by consensus decides the call, though the other attempt gets no response", async (t) => {
  const { warm, faults, other } = await hedgingStage(t);
  const clients = await times(4, () => warm({ hedge: "all" }));
  await other.put("used", "v", { idempotencyKey: "used" });
  const lease = await other.lease();
  await lease.revoke();
  faults.frozen();
  const refused = (call, code: string) =>
    assertWithin(400, assert.rejects(call, { name: "NothingHappened", code }));
  await refused(clients[0].put("k", "v", { ifAbsent: true }), "preconditionFailed");
  await refused(clients[1].add("k", 1), "notACounter");
  await refused(
    clients[2].put("used", "otherwise", { idempotencyKey: "used" }),
    "idempotencyKeyReused",
  );
  await refused(clients[3].put("k", "v", { lease }), "leaseNotFound");
});

test("CLIENT 5: a signal aborts both attempts, and leaves the outcome unknown", async (t) => {
  const { warm, servers, sent } = await hedgingStage(t);
  const client = await warm({ hedge: "all" });
  for (const server of servers) server.isPaused = true;
  const stop = new AbortController();
  void sleep(500).then(() => stop.abort());
  await assert.rejects(client.put("k", "v", { signal: stop.signal }), {
    name: "OutcomeUnknown",
    code: "aborted",
  });
  await assertWithin(10, client.close());
  assert.deepEqual(sent, [1, 2]);
});

test("CLIENT 5: a lease counts from the first attempt of a hedged renewal", async (t) => {
  const { warm, servers } = await hedgingStage(t);
  const lease = await (await warm()).lease({ ttlMs: 3_000 });
  servers[0].isPaused = true;
  await sleep(1_500);
  servers[1].isPaused = true;
  await sleep(2_300);
  assert.equal(lease.isValid(), true);
  await sleep(200);
  assert.equal(lease.isValid(), false);
});

test("CLIENT 6: close() does not wait for losing attempts, alone or multiplexed", async (t) => {
  const { warm, faults, sent } = await hedgingStage(t);
  const client = await warm();
  faults.frozen();
  await times(5, () => client.get("k"));
  assert.equal(sent.filter((datacenter) => datacenter === 1).length, 2);
  await assertWithin(10, client.close());
});

test("CLIENT 6: a losing attempt keeps its shared connection only while another request needs it", async (t) => {
  const { warm, faults, before } = await hedgingStage(t);
  const client = await warm();
  faults.partitioned();
  before[1] = (_reply, { url }) => (url === "/v1/joined" ? sleep(500) : undefined);
  const local = () => client.get("k", { read: "local" });
  assert.ok((await timeOf(Promise.all([local(), client.get("k"), local()]))) >= 500);
  await assertWithin(10, client.close());
});

test("CLIENT 7: by default, writes stay at a slow server after a hedged read", async (t) => {
  const { warm, faults, sent } = await hedgingStage(t);
  const client = await warm();
  faults.slow();
  await client.get("k");
  await client.put("new", "v");
  assert.deepEqual(sent, [1, 2, 1]);
  assert.deepEqual(keysOf(await client.list({ prefix: "new", read: "local" })), ["new"]);
});

test("CLIENT 7 and 8: local reads follow hedged writes, and return only once the first server is fast again", async (t) => {
  const { cluster, warm, faults, sent } = await hedgingStage(t);
  const client = await warm({ hedge: "all" });
  let count = 0;
  const writeAndList = async (seconds: number) => {
    for (let i = 0; i < seconds; i++) {
      const key = `new/${count++}/`;
      await assertWithin(400, client.put(key, "v"));
      assert.deepEqual(keysOf(await client.list({ prefix: key, read: "local" })), [key]);
      await sleep(1_000);
    }
    return sent.splice(0);
  };
  faults.slow();
  assert.equal((await writeAndList(8)).filter((datacenter) => datacenter === 1).length, 2);
  cluster.intercept(null);
  assert.deepEqual((await writeAndList(5)).slice(-4), [1, 1, 1, 1]);
});

test("CLIENT 8: a client that has stopped writing returns too", async (t) => {
  const { warm, before, sent } = await hedgingStage(t);
  const client = await warm({ hedge: "all" });
  before[1] = () => sleep(500);
  await client.put("k", "v");
  await sleep(31_000);
  await client.list({ read: "local" });
  assert.deepEqual(sent, [1, 2, 1]);
});

test("CLIENT 9: a watch and the lists after its gaps miss no change when the client moves in between", async (t) => {
  const { cluster, warm, before } = await hedgingStage(t);
  const client = await warm({ hedge: "all" });
  cluster.intercept(({ from, to, request }) =>
    from + to === 3 || request.kind === "downloadInstances" ? "lost" : "deliver",
  );
  await client.put("w/early", "v");
  const events = client.watch({ prefix: "w/", gapFirst: true });
  await events.next();
  before[1] = () => sleep(500);
  await client.put("moves the client", "v");
  const seen = keysOf(await client.list({ prefix: "w/", read: "local" }));
  assert.deepEqual(seen, []);
  cluster.intercept(null);
  void (async () => {
    for await (const { data } of events)
      seen.push(
        ...(data === null
          ? keysOf(await client.list({ prefix: "w/", read: "local" }))
          : [data.key]),
      );
  })();
  await until("the watcher has the key", () => seen.includes("w/early"));
});

test("CLIENT 9: a cache, and a watch without a gap, keep their datacenter when the client moves", async (t) => {
  const { warm, before, watched } = await hedgingStage(t);
  const client = await warm({ hedge: "all" });
  const next = client.watch({ key: "k" }).next();
  const cache = await client.cache("k");
  before[1] = () => sleep(500);
  for (const key of ["moves the client", "k"]) await client.put(key, "new");
  await sleep(1_500);
  assert.deepEqual(
    [(await next).value.data.value, cache.get("k").value, watched],
    ["new", "new", [1, 1]],
  );
});
