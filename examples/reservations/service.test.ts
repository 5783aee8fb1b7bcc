/** Two services on one test server. In a project of your own, import from `epoxy-testing`. */
import assert from "node:assert/strict";
import { once } from "node:events";
import type { Server } from "node:http";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import { createClient } from "../../epoxy-client/src/client.ts";
import { startTestServer } from "../../server/test-server/index.ts";
import { createDatabase } from "./database.ts";
import { createHost } from "./host.ts";
import { createService } from "./service.ts";

const ttlMs = 3_600_000;
type Body = { datacenter?: string; outcome?: string; token?: number; calls?: number };

async function startServices(t: TestContext) {
  const server = await startTestServer();
  const epoxy = createClient({ endpoints: [server.url], timeoutMs: 60_000 });
  t.after(() => epoxy.close().then(server.close));
  const datacenters: Record<string, string> = {};

  async function listen(http: Server): Promise<string> {
    t.after(() => http.close().closeAllConnections());
    await once(http.listen(0, "127.0.0.1"), "listening");
    return `http://127.0.0.1:${(http.address() as AddressInfo).port}`;
  }
  const databaseUrl = await listen(createDatabase());

  async function start(name: string) {
    const host = createHost({ name, epoxy, ttlMs });
    const url = await listen(createService({ host, datacenters, epoxy, databaseUrl }));
    datacenters[name] = url;
    async function send(method: string, key: string) {
      const response = await fetch(`${url}/actors/${key}`, { method });
      return { status: response.status, ...((await response.json()) as Body) };
    }
    async function put(key: string) {
      const { status, datacenter, outcome } = await send("PUT", key);
      return [status, datacenter ?? outcome];
    }
    return { host, send, put };
  }
  return { server, start, paris: await start("paris"), tokyo: await start("tokyo") };
}

test("an actor is recreated elsewhere once its owner's lease has expired, and the former owner is fenced", async (t) => {
  const { server, paris, tokyo } = await startServices(t);
  assert.deepEqual(await paris.put("alice"), [201, "paris"]);
  assert.deepEqual(await tokyo.put("alice"), [200, "paris"]);
  await server.advanceTime(ttlMs, { keep: tokyo.host.leases() });
  assert.deepEqual(await tokyo.put("alice"), [201, "tokyo"]);
  // Like a paused process, paris still takes its lease for valid.
  assert.equal(paris.host.leases()[0]?.isValid(), true);
  assert.equal((await paris.send("POST", "alice")).status, 503);
  const { datacenter, calls } = await paris.send("POST", "alice");
  assert.deepEqual([datacenter, calls], ["tokyo", 1]);
  assert.deepEqual(await paris.put("bob"), [201, "paris"]);
});

test("a reservation whose response was lost still decides the owner", async (t) => {
  const { server, paris, tokyo } = await startServices(t);
  await server.loseNextResponse();
  assert.deepEqual(await paris.put("alice"), [503, "unknown"]);
  assert.deepEqual(await tokyo.put("alice"), [201, "paris"]);
});

test("a restarted service takes over its key, and fences its earlier process", async (t) => {
  const { start, paris } = await startServices(t);
  await paris.put("alice");
  const restarted = await start("paris");
  assert.equal((await restarted.send("POST", "alice")).status, 201);
  assert.equal((await paris.send("POST", "alice")).status, 503);
  assert.equal((await restarted.send("POST", "alice")).calls, 2);
});

test("concurrent requests start an actor once, with one token", async (t) => {
  const { paris } = await startServices(t);
  const responses = await Promise.all([1, 2, 3].map(() => paris.send("PUT", "alice")));
  assert.deepEqual(responses.map(({ status }) => status).sort(), [200, 200, 201]);
  assert.equal(new Set(responses.map(({ token }) => token)).size, 1);
});

test("a release is repeated until its outcome is known, and the next owner has a higher token", async (t) => {
  const { server, paris, tokyo } = await startServices(t);
  const before = await paris.send("PUT", "alice");
  await server.loseNextResponse({ executed: false });
  assert.equal((await tokyo.send("DELETE", "alice")).status, 200);
  assert.equal((await paris.send("GET", "alice")).status, 404);
  const after = await tokyo.send("PUT", "alice");
  assert.equal(after.datacenter, "tokyo");
  assert.ok(Number(after.token) > Number(before.token));
});
