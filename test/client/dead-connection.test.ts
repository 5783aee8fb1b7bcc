/** spec/CLIENT.md step 18: a client with one endpoint, whose connection is dropped silently. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { type TestContext, test } from "node:test";
import { createHttpAgent } from "../../cli/http-agent.ts";
import { createAgent } from "../../epoxy-client/src/transport/undici-agent.ts";
import { steadyClient, steadyRuntime } from "../support/clients.ts";
import { startTcpRelay } from "../support/tcp-relay.ts";
import { hedgingStage, sleep, timeOf } from "./hedging-stage.ts";

const never = () => new Promise(() => {});
const refuse = (reply, status: number, code: string) =>
  reply.code(status).send({ error: { code, message: "refused by the test" } });

/** The next requests meet these faults in turn, and later ones none. */
async function stage(t: TestContext) {
  const { servers, before, warm, ...rest } = await hedgingStage(t);
  const faults = [];
  before[1] = (reply) => faults.shift()?.(reply);
  const connect = (options = {}) => warm({ endpoints: [servers[0].url], ...options });
  return { ...rest, faults, connect };
}

test("CLIENT 18: a call on a dead connection succeeds after a third of its timeout", async (t) => {
  const { connect, faults, sent } = await stage(t);
  const client = await connect({ maxAttempts: 4 });
  for (const call of [
    () => client.put("k", "v"),
    () => client.deletePrefix("p/"),
    () => client.get("k"),
    () => client.get("k", { read: "local" }),
    () => client.list(),
  ]) {
    faults.push(never);
    const tookMs = await timeOf(call());
    assert.ok(tookMs > 3_300 && tookMs < 3_500, `${call} took ${tookMs} ms`);
    assert.equal(sent.splice(0).length, 2);
  }
});

test("CLIENT 18: the shortest lease survives a dead connection", async (t) => {
  const { connect, faults } = await stage(t);
  const lease = await (await connect()).lease({ ttlMs: 2_000 });
  faults.push(never);
  await sleep(4_000);
  assert.deepEqual([faults.length, lease.signal.aborted], [0, false]);
});

test("CLIENT 18: a write whose response is dropped, or that arrives late, is applied once", async (t) => {
  const { connect, faults } = await stage(t);
  const client = await connect();
  faults.push((reply) => {
    reply.raw.end = () => {};
  });
  await client.add("n", 1);
  faults.push(() => sleep(5_000));
  await client.add("n", 1);
  await sleep(3_000);
  assert.equal((await client.get("n")).value, "2");
});

test("CLIENT 18: all calls leave a dead multiplexed connection, while other connections work", async (t) => {
  const { connect, faults, sent } = await stage(t);
  const client = await connect();
  faults.push(undefined, never);
  const puts = timeOf(Promise.all(Array.from({ length: 60 }, (_, i) => client.put(`k${i}`, "v"))));
  await sleep(1_000);
  await client.get("k");
  assert.ok((await puts) < 3_600, `they took ${await puts} ms`);
  assert.ok(sent.length < 10, `the copies are multiplexed too, but took ${sent.length} requests`);
});

test("CLIENT 18: a slow call has its whole timeout, even if its copy is refused", async (t) => {
  const { connect, faults } = await stage(t);
  const client = await connect();
  const slow = () => sleep(9_000);
  for (const copy of [slow, (reply) => refuse(reply, 429, "overloaded")]) {
    faults.push(slow, copy);
    assert.ok((await timeOf(client.put("k", "v"))) < 9_100);
  }
});

test("CLIENT 18: a write throws NothingHappened only if both attempts were refused", async (t) => {
  const { connect, faults, sent } = await stage(t);
  const client = await connect({ maxAttempts: 2 });
  const refused = (reply) => sleep(4_000).then(() => refuse(reply, 503, "noQuorum"));
  for (const [first, copy, name] of [
    [never, refused, "OutcomeUnknown"],
    [refused, never, "OutcomeUnknown"],
    [refused, refused, "NothingHappened"],
  ]) {
    faults.push(first, copy);
    await assert.rejects(client.put("k", "v"), { name });
    assert.equal(sent.splice(0).length, 2);
  }
});

test("CLIENT 18: a request gets no copy if that could do harm", async (t) => {
  const { connect, faults, sent } = await stage(t);
  const late = () => sleep(5_000);
  const slowBody = async (reply) => {
    reply.hijack().raw.writeHead(200).write('{"entries":[],');
    await late();
    reply.raw.end('"cursor":null}');
  };
  for (const [options, fault, call] of [
    [{}, late, (client) => client.removeReplica(9, { timeoutMs: 6_000 }).catch(() => {})],
    [{}, late, (client) => client.revokeLease("0".repeat(32))],
    [{}, late, (client) => client.put("large", "v".repeat(20_000))],
    [{}, slowBody, (client) => client.list()],
    [{ hedge: "off" }, late, (client) => client.get("k")],
    [{ maxAttempts: 1 }, late, (client) => client.get("k")],
  ]) {
    const client = await connect(options);
    faults.push(fault);
    await call(client);
    assert.deepEqual(sent, [1], `${JSON.stringify(options)} ${call}`);
  }
});

for (const [name, agentOf] of Object.entries({ undici: createAgent, "node:http": createHttpAgent }))
  test(`CLIENT 18: with ${name}, calls succeed although all idle connections are dead`, async (t) => {
    const server = createServer((_request, response) =>
      response.setHeader("epoxy-cluster", "ours").end('{"results":[{"ok":true,"version":1}]}'),
    );
    // A server that closed its idle connections would end the stall.
    server.keepAliveTimeout = 3_600_000;
    await once(server.listen(0, "127.0.0.1"), "listening");
    t.after(() => server.close().closeAllConnections());
    const relay = await startTcpRelay(server.address().port);
    t.after(() => relay.stop());
    // The hedge must come long before the idle connections are closed.
    const after = (ms, ...rest) =>
      steadyRuntime.after(ms > 2_000 && ms <= 3_000 ? 50 : ms, ...rest);
    const client = steadyClient(
      { endpoints: [`http://${relay.address}`], timeoutMs: 9_000 },
      { after },
      agentOf,
    );
    t.after(() => client.close());
    const puts = (length: number) =>
      Promise.all(Array.from({ length }, () => client.put("k", "v", { timeoutMs: 9_000 })));
    await puts(8);
    for (let round = 0; round < 2; round++) {
      relay.stall();
      assert.equal((await puts(2)).length, 2);
    }
  });
