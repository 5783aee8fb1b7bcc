/** The log line of a slow request names what was stalled, on real replicas and routes. */
import assert from "node:assert/strict";
import { describe, type TestContext, test } from "node:test";
import { pino } from "pino";
import { instanceName } from "../../protocol/ids.ts";
import { virtualClient } from "../support/clients.ts";
import { virtualClock as clock } from "../support/virtual-clock.ts";
import { set, until } from "../support/virtual-cluster.ts";
import { virtualDatacenters, virtualServer } from "../support/virtual-servers.ts";

const STALL_MS = 1_500;
const PHASES = ["queueMs", "storeMs", "quorumMs", "dependenciesMs"];
const LEARNER = 4;

/** Three voters and a learner. The client uses datacenter `at`. */
async function stage(t: TestContext, at = 1) {
  const lines = [];
  const log = pino({}, { write: (line: string) => void lines.push(JSON.parse(line)) });
  const options = { datacenters: 4, voters: 3 };
  const { cluster, servers, urlOf } = await virtualDatacenters(t, { log }, undefined, options);
  let url = urlOf(1);
  if (at === LEARNER) {
    await cluster.join(LEARNER);
    const { replica, store } = cluster.process(LEARNER);
    await until("the learner serves", () => replica.report().learnerProblems?.length === 0);
    ({ url } = await virtualServer(t, { log, limits: cluster.limits, replica, store }));
  }
  await cluster.propose(1, set("k", "old"));
  await clock.sleep(1_000);
  const client = virtualClient(t, { endpoints: [url], hedge: "off", maxAttempts: 1 });
  const lasting = (ms: number) => {
    const endMs = clock.monotonicMs() + ms;
    return () => endMs - clock.monotonicMs();
  };

  function stallStore(ms: number): void {
    const leftMs = lasting(ms);
    cluster.datacenter(at).hooks = {
      latency: () => (leftMs() > 0 ? clock.sleep(leftMs()) : null),
    };
  }

  return {
    cluster,
    client,
    app: servers[0].app,
    lines,
    stallStore,
    /** The quorum needs dc-3, which is stalled, because dc-2 is cut off. Heartbeats still pass. */
    stallPeer(ms: number): void {
      const leftMs = lasting(ms);
      cluster.intercept(({ from, to, request }) => {
        if (from !== at || request.kind === "sync" || to === 1) return "deliver";
        return to === 2 ? "lost" : leftMs() > 0 ? "lost" : "deliver";
      });
    },
    /** A write of dc-3 that all voters know, and that nobody can decide. Returns its instance. */
    async stallDependency(ms: number, key = "k"): Promise<string> {
      const leftMs = lasting(ms);
      let stalled = null;
      cluster.intercept(({ from, request }) => {
        if (from === 3 && request.kind === "preAccept") stalled ??= request.id;
        if (request.id !== stalled || leftMs() <= 0) return "deliver";
        return request.kind === "preAccept" ? "replyLost" : "lost";
      });
      cluster.propose(3, set(key, "stalled")).catch(() => undefined);
      await clock.sleep(10);
      return instanceName(stalled);
    },
  };
}

/** The line has nearly all its time in `phase`, and these fields. */
function assertBlames(line, phase: string, fields: object = {}): void {
  const text = JSON.stringify(line);
  assert.equal(line?.msg, "a slow request");
  for (const each of PHASES)
    assert.ok(Math.abs(line[each] - (each === phase ? line.ms : 0)) <= 250, `${each} of ${text}`);
  for (const [name, value] of Object.entries(fields)) assert.deepEqual(line[name], value, text);
}

const calls = {
  "a write": { call: (client, options) => client.put("k", "new", options) },
  "a read": { call: (client, options) => client.get("k", options) },
  "a list": { call: (client, options) => client.list({ prefix: "k", ...options }) },
  "a read at a learner": { at: LEARNER, call: (client, options) => client.get("k", options) },
};

for (const [name, { at, call }] of Object.entries(calls))
  for (const timesOut of [false, true])
    describe(timesOut ? `${name} that times out` : name, () => {
      const stallMs = timesOut ? 2_500 : STALL_MS;
      const run = (client) =>
        timesOut ? assert.rejects(call(client, { timeoutMs: STALL_MS })) : call(client, {});

      test("blames a stalled store", async (t) => {
        const { client, lines, stallStore } = await stage(t, at);
        stallStore(stallMs);
        await run(client);
        assertBlames(lines[0], "storeMs", { dependency: undefined });
      });

      test("names a stalled peer", async (t) => {
        const { client, lines, stallPeer } = await stage(t, at);
        stallPeer(stallMs);
        await run(client);
        const peers = timesOut
          ? { slowestPeer: "dc-2", unanswered: ["dc-2", "dc-3"] }
          : { slowestPeer: "dc-3", unanswered: ["dc-2"] };
        assertBlames(lines[0], "quorumMs", peers);
      });

      test("names a stalled dependency", async (t) => {
        const { client, lines, stallDependency } = await stage(t, at);
        const dependency = await stallDependency(stallMs);
        await run(client);
        assertBlames(lines[0], "dependenciesMs", { dependency, dependencyOwner: "dc-3" });
      });
    });

describe("writes", () => {
  test("blame the store if it stalls the commit", async (t) => {
    const { cluster, client, lines, stallStore } = await stage(t);
    cluster.intercept(({ to, request }) => {
      if (to === 2 && request.kind === "preAccept") stallStore(STALL_MS);
      return "deliver";
    });
    await client.put("k", "new");
    assertBlames(lines[0], "storeMs");
  });

  test("have their instance if the outcome is unknown", async (t) => {
    const { client, lines, stallPeer } = await stage(t);
    stallPeer(2_500);
    const error = await client.put("k", "new", { timeoutMs: STALL_MS }).catch((thrown) => thrown);
    assert.match(error.details.instance, /^1\.\d+$/);
    assertBlames(lines[0], "quorumMs", { status: 504, instance: error.details.instance });
  });

  test("blame the store if it stalls the batch ahead of theirs", async (t) => {
    const { client, lines, stallStore } = await stage(t);
    stallStore(STALL_MS);
    const first = client.put("a", "1");
    await clock.sleep(100);
    await Promise.all([first, client.put("b", "2")]);
    assert.notEqual(lines[0].instance, lines[1].instance);
    for (const line of lines) assertBlames(line, "storeMs");
  });

  test("blame the queue behind a backlog of batches", async (t) => {
    const { cluster, client, lines } = await stage(t);
    cluster.limits.batchEntriesMax = 1;
    cluster.datacenter(1).hooks = { latency: () => clock.sleep(5) };
    const backlog = Array.from({ length: 100 }, (_, i) => cluster.propose(1, set(`${i}`, "v")));
    await Promise.all([...backlog, client.put("k", "new")]);
    assertBlames(lines[0], "queueMs");
  });

  test("name the dependency that holds them back before they are proposed", async (t) => {
    const { cluster, client, lines, stallDependency } = await stage(t);
    await stallDependency(6_000);
    const earlier = cluster.propose(1, set("k", "earlier"));
    await clock.sleep(2_000);
    await assert.rejects(client.put("k", "new", { timeoutMs: STALL_MS }), { code: "notReady" });
    assertBlames(lines[0], "dependenciesMs", { status: 503, instance: undefined });
    assert.match(lines[0].dependency, /^[13]\.\d+$/);
    await earlier;
  });

  test("that are multiplexed each have their own line", async (t) => {
    const { client, lines, stallDependency } = await stage(t);
    await client.get("k");
    const dependency = await stallDependency(STALL_MS);
    await Promise.all([client.get("other"), client.put("k", "1"), client.put("k", "2")]);
    assert.equal(lines.length, 2);
    for (const line of lines) assertBlames(line, "dependenciesMs", { dependency });
  });
});

test("a read of several keys is explained by its slowest key", async (t) => {
  const { app, lines, stallDependency } = await stage(t);
  const dependency = await stallDependency(STALL_MS);
  await app.inject({ method: "POST", url: "/v1/reads", payload: { keys: ["a", "k", "z"] } });
  assertBlames(lines[0], "dependenciesMs", { dependency });
});

test("a local read blames a stalled store", async (t) => {
  const { client, lines, stallStore } = await stage(t);
  stallStore(STALL_MS);
  await client.get("k", { read: "local" });
  assertBlames(lines[0], "storeMs");
});

describe("leases and locks", () => {
  const lineOf = (lines, route: string) => lines.find((line) => line.route === route);

  test("a renewal names a stalled peer", async (t) => {
    const { client, lines, stallPeer } = await stage(t);
    const { id } = await client.lease({ ttlMs: 60_000 });
    stallPeer(STALL_MS);
    await client.renewLease(id);
    assertBlames(lines[0], "quorumMs", { route: "/v1/leases/:id/renew", slowestPeer: "dc-3" });
  });

  test("a request for a lock blames a stalled store", async (t) => {
    const { client, lines, stallStore } = await stage(t);
    stallStore(STALL_MS);
    await client.lock("job", { ttlMs: 60_000 }, () => undefined);
    assertBlames(lineOf(lines, "/v1/locks"), "storeMs");
  });

  test("a request for a lock names a stalled peer", async (t) => {
    const { client, lines, stallPeer } = await stage(t);
    stallPeer(STALL_MS);
    await client.lock("job", { ttlMs: 60_000 }, () => undefined);
    assertBlames(lineOf(lines, "/v1/locks"), "quorumMs", { slowestPeer: "dc-3" });
  });

  test("a waiter's slow step is logged beside its wait for the holder", async (t) => {
    const { app, client, lines, stallPeer } = await stage(t);
    const { id } = await client.lease({ ttlMs: 60_000 });
    await client.lock("job", { ttlMs: 60_000 }, async () => {
      stallPeer(STALL_MS);
      const payload = { key: "job", value: "waiter", waitMs: 3_500 };
      await app.inject({ method: "POST", url: `/v1/leases/${id}/acquire`, payload });
    });
    const [line] = lines;
    assert.ok(line.lockMs > 500, JSON.stringify(line));
    assertBlames({ ...line, ms: line.ms - line.lockMs }, "quorumMs", { slowestPeer: "dc-3" });
  });

  test("waiting for the holder of a lock is not slow", async (t) => {
    const { client, lines } = await stage(t);
    const hold = () => client.lock("job", { ttlMs: 60_000 }, () => clock.sleep(3_000));
    await Promise.all([hold(), hold()]);
    assert.deepEqual(lines, []);
  });
});
