/** What a client and a Consul gateway wait for in an edge region (docs/guides/edge-regions.md). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { pairsOf, textOf } from "../faults/stack/consul/client.ts";
import { serve } from "./clients.ts";
import { inScene, type Scene } from "./scene.ts";

const [NEAREST_VOTER, EDGE] = [1, 4];
/** A request within the region, including its connection. */
const LOCAL_MS = 2;

/** Records the requests below /v1 that clients and gateways send. */
async function serveEdge(scene: Scene) {
  const clients = await serve(scene);
  const { servers } = scene.routes;
  const { connect } = servers;
  const sent: { at: number; line: string }[] = [];
  servers.connect = (host, ...rest) => {
    const socket = connect(host, ...rest);
    const write = socket.write.bind(socket);
    socket.write = (chunk, ...others) => {
      const line = /^[A-Z]+ \/v1\/\S+/.exec(String(chunk))?.[0];
      if (line !== undefined) sent.push({ at: Number(/\d+/.exec(host)?.[0]), line });
      return write(chunk, ...others);
    };
    return socket;
  };
  /** The datacenter of each request, and the time of the whole call. */
  async function trace(call: () => Promise<unknown>) {
    sent.length = 0;
    const ms = await scene.timed(call);
    return { ms, route: sent.map(({ at }) => at) };
  }
  async function assertCost(call: () => Promise<unknown>, route: number[], mostMs: number) {
    const found = await trace(call);
    assert.deepEqual(found.route, route, `${call}`);
    assert.ok(found.ms <= mostMs, `${call} took ${found.ms} ms, not at most ${mostMs}`);
  }
  return {
    ...clients,
    sent,
    trace,
    assertCost,
    readMs: 1.2 * scene.quorumMs(EDGE),
    writeMs: scene.tripMs(EDGE, NEAREST_VOTER) + 1.2 * scene.quorumMs(NEAREST_VOTER),
  };
}

test("a client at a learner reads there, and writes at the nearest voter in one attempt", () =>
  inScene({ learners: ["JP"] }, async (scene) => {
    const { connect, assertCost, trace, readMs, writeMs } = await serveEdge(scene);
    await connect(NEAREST_VOTER).reserve("name", "owner");
    const client = connect(EDGE, { readFromLearners: true, keepAlive: true });
    await scene.sleep(1_000);
    await assertCost(() => client.put("k", "1"), [NEAREST_VOTER], writeMs);
    await scene.sleep(500);
    assert.equal(await client.getReservation("name"), "owner");
    await assertCost(() => client.getReservation("name"), [EDGE], LOCAL_MS);
    await assertCost(() => client.reserve("name", "rival"), [EDGE, EDGE], LOCAL_MS);
    await assertCost(() => client.get("k"), [EDGE], readMs);
    await assertCost(() => client.snapshot({ read: "linearizable" }), [EDGE], readMs);
    // The first bounded read starts the server's confirmations.
    await client.get("k", { maxAgeMs: 1_000 });
    await scene.sleep(500);
    await assertCost(() => client.get("k", { maxAgeMs: 1_000 }), [EDGE], LOCAL_MS);
    await assertCost(() => client.list({ maxAgeMs: 1_000 }), [EDGE], LOCAL_MS);

    const plain = connect(EDGE);
    await plain.get("k");
    await scene.sleep(1_000);
    const tripMs = scene.tripMs(EDGE, NEAREST_VOTER);
    await assertCost(() => plain.getReservation("name"), [NEAREST_VOTER], tripMs + LOCAL_MS);

    await scene.sleep(6_000);
    await assertCost(() => client.put("k", "2"), [NEAREST_VOTER], writeMs);
    const { ms } = await trace(() => plain.put("k", "3"));
    assert.ok(ms > 2 * tripMs, "without keepAlive, the write has to connect again");

    let cache = null;
    await assertCost(async () => (cache = await plain.cache("k")), [EDGE, EDGE], 3_000);
    await assertCost(
      () => plain.put("k", "4").then(() => scene.sleep(500)),
      [NEAREST_VOTER],
      1_000,
    );
    assert.equal(cache.get("k").value, "4");
  }));

test("a client reads a busy counter at a voter, and follows a promotion and a demotion", () =>
  inScene({ learners: ["JP"] }, async (scene) => {
    const { connect, trace, sent } = await serveEdge(scene);
    const client = connect(EDGE);
    const adder = connect(3);
    await adder.add("n", 1);
    await client.get("n");
    const adding = (async () => {
      for (let i = 0; i < 30; i++, await scene.sleep(50)) void adder.add("n", 1);
    })();
    await scene.sleep(700);
    sent.length = 0;
    assert.ok(Number((await client.get("n")).value) > 1);
    const reads = sent.filter(({ line }) => line === "GET /v1/kv/n").map(({ at }) => at);
    assert.deepEqual(reads.slice(0, 2), [EDGE, NEAREST_VOTER]);
    await adding;
    await scene.sleep(1_000);
    assert.deepEqual((await trace(() => client.get("n"))).route, [EDGE]);

    const { cluster } = scene;
    for (const voter of [true, false]) {
      cluster.desired.wanted.set(EDGE, { voter });
      const driver = cluster.drive(cluster.datacenters[0]);
      do await scene.sleep(600);
      while (!driver.settled);
      driver.stopped = true;
      await client.get("n", { read: "local" });
      const route = [voter ? EDGE : NEAREST_VOTER];
      assert.deepEqual((await trace(() => client.put("k", "v"))).route, route);
      assert.deepEqual((await trace(() => client.getReservation("k"))).route, route);
    }
  }));

test("a gateway reads at a learner only on request, and retries a transaction at the voter", () =>
  inScene({ learners: ["JP"] }, async (scene) => {
    const { connect, connectConsul, assertCost, trace, readMs, writeMs } = await serveEdge(scene);
    const placesOf = async (call) => [...new Set((await trace(call)).route)];
    const valueIn = async (reply) => textOf(pairsOf(await reply)[0]);
    const plain = await connectConsul(EDGE);
    await scene.sleep(3_000);
    await plain.insist("PUT", "kv/app/k", "1");
    assert.equal(await valueIn(plain.send("GET", "kv/app/k?stale")), "1");
    assert.deepEqual(await placesOf(() => plain.send("GET", "kv/app/k?stale")), [NEAREST_VOTER]);

    const edge = await connectConsul(EDGE, { readFromLearners: true, keepAlive: true });
    await scene.sleep(3_000);
    const { index } = await edge.insist("GET", "kv/app/k");
    const slackMs = 5 * LOCAL_MS;
    await assertCost(() => edge.send("GET", "kv/app/k?stale"), [EDGE], slackMs);
    await assertCost(() => edge.send("GET", "kv/app/k"), [EDGE], readMs);
    const list = await trace(() => edge.send("GET", "kv/app/?recurse"));
    assert.ok(list.ms <= readMs && list.route.every((at) => at === EDGE), JSON.stringify(list));
    const blocked = edge.send("GET", `kv/app/k?index=${index}`);
    await scene.sleep(500);
    const write = await trace(() => edge.send("PUT", "kv/app/k", "2"));
    assert.ok(write.ms <= writeMs + slackMs, `a write took ${write.ms} ms`);
    assert.equal(await valueIn(blocked), "2");

    // The Commit of this write is still on its way when the gateway reads at the learner.
    await connect(NEAREST_VOTER).put("app/k", "3");
    const retried = await trace(() => edge.send("PUT", "kv/app/k", "4"));
    assert.deepEqual(retried.route, [EDGE, NEAREST_VOTER, NEAREST_VOTER, NEAREST_VOTER]);
  }));
