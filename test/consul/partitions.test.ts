/**
 * A gateway that lists all datacenters, during and after a partition of its region: CONSUL 3d, 10a
 * and 10b.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { listen } from "../support/virtual-network.ts";
import { consulCluster, nowMs, op, sleep, virtualGateway } from "./virtual-gateways.ts";

async function gatewayInRegion(t) {
  const all = await consulCluster(t);
  const hosts = all.servers.map(({ app }, i) => listen(t, app.server, i === 0 ? 1 : 35));
  const gateway = await virtualGateway(t, { endpoints: hosts.map(({ url }) => url) });
  const partition = () => {
    all.cluster.isolate(1);
    for (const host of hosts.slice(1)) host.isPaused = true;
  };
  return { ...all, hosts, gateway, partition };
}

for (const isFrozen of [false, true]) {
  test(`CONSUL 10a: holders are told within 8 s, and retries fail at once, if the local server is ${isFrozen ? "frozen" : "up"}`, async (t) => {
    const { gateway, gatewayAt, hosts, partition } = await gatewayInRegion(t);
    const observer = await gatewayAt(2);
    const session = await gateway.session({ TTL: "10s" });
    await gateway.put(`job/lock?acquire=${session}`);
    /** As Consul's Go client with MonitorRetries: 3. Returns the time of each failure. */
    const monitor = async (path, delayMs = 0) => {
      const { index } = await gateway.get(path);
      await sleep(delayMs);
      const failedMs = [];
      for (const pauseMs of [0, 2_000, 2_000, 2_000]) {
        await sleep(pauseMs);
        assert.equal((await gateway.get(`${path}&index=${index}`)).status, 500);
        failedMs.push(nowMs());
      }
      return failedMs;
    };
    // The last one begins its query during the partition.
    const monitors = [
      monitor("job/lock?consistent"),
      monitor("job/?recurse&consistent"),
      monitor("job/?keys", 7_500),
    ];
    // The next renewal is due.
    await sleep(5_000);
    partition();
    hosts[0].isPaused = isFrozen;
    const startMs = nowMs();
    for (const [first, , , last] of await Promise.all(monitors))
      assert.ok(
        first - startMs < 8_100 && last - startMs < 14_200,
        `failed after ${first - startMs} and ${last - startMs} ms`,
      );
    assert.equal((await observer.pair("job/lock")).Session, session);

    // A paused host would respond to the client's own health check as soon as it resumes.
    Object.assign(hosts[2], { isListening: false, isPaused: false }).resetConnections();
    await sleep(10_000);
    hosts[2].isListening = true;
    await sleep(1_500);
    const healedMs = nowMs();
    await gateway.put("job/next");
    assert.equal((await gateway.get("job/?recurse")).status, 200);
    assert.ok(
      nowMs() - healedMs < 1_500,
      "it serves as soon as one datacenter with a quorum is reachable",
    );
  });
}

test("CONSUL 10b: stale reads and transactions are served throughout a partition, and report the missing quorum", async (t) => {
  const { cluster, gateway, native, hosts, partition } = await gatewayInRegion(t);
  await native.put("app/k", "v");
  await sleep(100);
  partition();
  // A refused write makes the client fail over before the watch is stale.
  const write = sleep(2_100).then(() => gateway.send("PUT", "/v1/kv/other"));
  const readAll = async (token) => {
    const caller = gateway.withHeaders({ "x-consul-token": token });
    const startMs = nowMs();
    const reads = ["kv/app/k?stale", "kv/app/?recurse&stale", "session/list?stale"].map((path) =>
      caller.send("GET", `/v1/${path}`),
    );
    const responses = await Promise.all([
      ...reads,
      caller.send("PUT", "/v1/txn?stale", [op("get", "app/k")]),
    ]);
    const summaries = responses.map(
      ({ status, headers }) => `${status} ${headers["x-consul-knownleader"]}`,
    );
    return { summary: [...new Set(summaries)].join(), tookMs: nowMs() - startMs };
  };
  const rounds = await Promise.all(
    Array.from({ length: 24 }, (_, i) => sleep(i * 500).then(() => readAll(`uncached-${i}`))),
  );
  for (const [i, { summary, tookMs }] of rounds.entries()) {
    assert.match(summary, i > 10 ? /^200 false$/ : /^(200 \w+,?)+$/, `round ${i}`);
    assert.ok(
      tookMs < (i > 10 ? 100 : Math.max(4_200, 5_100 - i * 500)),
      `round ${i} took ${tookMs} ms`,
    );
  }
  assert.equal((await write).status, 500);

  cluster.heal();
  for (const host of hosts) host.isPaused = false;
  await sleep(4_000);
  assert.equal((await gateway.get("app/k")).status, 200);
  assert.equal((await readAll("healed")).summary, "200 true");
});

test("CONSUL 10b: stale reads follow the writes if only the local datacenter is partitioned, and return to it with the gateway", async (t) => {
  const { cluster, gateway, partition } = await gatewayInRegion(t);
  await gateway.put("k", "old");
  cluster.isolate(1);
  await sleep(7_000);
  await gateway.put("k", "new");
  assert.equal((await gateway.get("k?stale&raw")).text, "new");
  partition();
  assert.equal((await gateway.get("k?stale&raw")).text, "old");
});

test("CONSUL 10a: lost and slow probes fail no read, even while the watch is stale", async (t) => {
  const { cluster, gatewayAt } = await consulCluster(t);
  const gateway = await gatewayAt(1);
  // Progress events need the read barrier, whose request names no key.
  cluster.intercept(({ request }) => (request.kind === "readIndexAll" ? "lost" : "deliver"));
  let probes = 0;
  gateway.beforeEach(
    (text) =>
      text.includes(".consul/probe") && (probes++ % 2 === 0 ? new Promise(() => {}) : sleep(1_500)),
  );
  for (let i = 0; i < 30; i++) {
    assert.equal((await gateway.get("k")).status, 404);
    await sleep(400);
  }
  assert.equal((await gateway.send("GET", "/readyz")).status, 503);
  assert.ok(probes > 6);

  gateway.beforeEach((text) => text.includes('"k"') && new Promise(() => {}));
  const response = await Promise.race([gateway.get("k"), sleep(3_100)]);
  assert.equal(
    response?.status,
    500,
    "a read that hangs still has the short timeout of a stale watch",
  );
});

test("CONSUL 3d: a stale transaction reads a snapshot, and one that writes ignores stale", async (t) => {
  const { cluster, gatewayAt } = await consulCluster(t);
  const gateway = await gatewayAt(1);
  // The gateway suspects the quorum, although writes still commit.
  cluster.intercept(({ request }) => (request.kind.startsWith("readIndex") ? "lost" : "deliver"));
  gateway.beforeEach((text, request) => {
    if (text.includes(".consul/probe")) request.url += "/unknown";
    return false;
  });
  await sleep(6_000);
  const keys = ["first", "second", "third"];
  const writeAll = (value) =>
    gateway.send(
      "PUT",
      "/v1/txn?stale",
      keys.map((key) => op("set", key, value)),
    );
  await writeAll("old");
  // The last key is in another request. The write comes between the two requests of the second
  // collect.
  gateway.before(/reads.*third/, async () => {});
  gateway.before(/reads.*third/, () => sleep(20).then(() => writeAll("new")));
  const { json } = await gateway.send(
    "PUT",
    "/v1/txn?stale",
    keys.map((key) => op("get", key)),
  );
  assert.deepEqual(
    json.Results.map(({ KV }) => atob(KV.Value)),
    ["new", "new", "new"],
  );
});

const onAllKeys = (verb, value = "") =>
  ["p/first", "p/second", "p/third"].map((key) => op(verb, key, value));
const valuesOf = ({ json }) => json?.Results.map(({ KV }) => atob(KV.Value));
const stalenessOf = ({ headers }) => [
  headers["x-consul-knownleader"],
  Number(headers["x-consul-lastcontact"]),
];

test("CONSUL 3d and 7: stale transactions and prefix reads are atomic behind a load balancer for several datacenters", async (t) => {
  const { cluster, gatewayAt, urlOf } = await consulCluster(t);
  const gateway = await gatewayAt(1);
  await gateway.txn(...onAllKeys("set", "old"));
  await sleep(100);
  cluster.isolate(3);
  await gateway.txn(...onAllKeys("set", "new"));
  const routeToLagging = (pattern) =>
    gateway.beforeEach((text, request) => {
      if (pattern.test(text)) request.url = request.url.replace(urlOf(1), urlOf(3));
      return false;
    });
  const read = () => gateway.send("PUT", "/v1/txn?stale", onAllKeys("get"));
  routeToLagging(/reads.*"p\/third"|collect.*cursor/);
  assert.deepEqual(valuesOf(await read()), ["new", "new", "new"]);

  cluster.isolate(1);
  await sleep(6_000);
  const spread = await read();
  assert.equal(spread.status, 500, `it read ${valuesOf(spread)}`);
  cluster.limits.pageBytesMax = 1;
  assert.equal((await gateway.get("p/?recurse&stale")).status, 500);

  routeToLagging(/reads/);
  assert.deepEqual(valuesOf(await read()), ["old", "old", "old"]);

  let inFlight = 0;
  let peak = 0;
  gateway.beforeEach((text) => {
    if (!/reads.*"local"/.test(text)) return false;
    peak = Math.max(peak, ++inFlight);
    return sleep(5).then(() => inFlight--);
  });
  const largest = Array.from({ length: 128 }, (_, i) => op("get-or-empty", `p/${i}`));
  assert.equal((await gateway.send("PUT", "/v1/txn?stale", largest)).json.Results.length, 128);
  assert.equal(peak, 8, "the largest transaction takes only a few connections");
});

test("CONSUL 3d: a stale transaction needs a quorum if a proxy drops the name of the replica", async (t) => {
  const { cluster, gatewayAt, servers } = await consulCluster(t);
  servers[0].app.server.prependListener("request", (_request, response) => {
    const writeHead = response.writeHead.bind(response);
    response.writeHead = (status, { "epoxy-replica": _, ...others } = {}) =>
      writeHead(status, others);
  });
  const gateway = await gatewayAt(1);
  await gateway.txn(...onAllKeys("set", "v"));
  const read = () => gateway.send("PUT", "/v1/txn?stale", onAllKeys("get"));
  assert.deepEqual(valuesOf(await read()), ["v", "v", "v"]);
  cluster.isolate(1);
  await sleep(6_000);
  assert.deepEqual(
    [(await read()).status, (await gateway.get("p/first?stale")).status],
    [500, 200],
  );
});

test("CONSUL 10b: with a quorum, stale requests report a leader, and only local ones report staleness", async (t) => {
  const { cluster, gatewayAt } = await consulCluster(t);
  const gateway = await gatewayAt(1);
  await gateway.txn(...onAllKeys("set"));
  cluster.intercept(() => 200);
  for (let i = 0; i < 12; i++) {
    assert.deepEqual(stalenessOf(await gateway.send("PUT", "/v1/txn?stale", onAllKeys("get"))), [
      "true",
      0,
    ]);
    const [hasLeader, ageMs] = stalenessOf(await gateway.get("p/first?stale"));
    assert.ok(hasLeader === "true" && ageMs < 1_500, `${hasLeader}, ${ageMs} ms`);
  }

  // Only the watch's read barrier is lost.
  cluster.intercept(({ request }) => (request.kind === "readIndexAll" ? "lost" : "deliver"));
  await sleep(6_000);
  const [hasLeader, ageMs] = stalenessOf(await gateway.get("p/first?stale"));
  assert.ok(hasLeader === "true" && ageMs > 5_000, `${hasLeader}, ${ageMs} ms`);
});
