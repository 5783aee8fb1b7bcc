/** Two services on one test server. In a project of your own, import from `epoxy/testing`. */
import assert from "node:assert/strict";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { type TestContext, test } from "node:test";
import { createClient } from "../../epoxy-client/src/client.ts";
import { startTestServer } from "../../testing/index.ts";
import { createService } from "./service.ts";

const ttlMs = 3_600_000;

async function startServices(t: TestContext) {
  const server = await startTestServer();
  const epoxy = createClient({ endpoints: [server.url], timeoutMs: 60_000 });
  t.after(() => epoxy.close().then(server.close));
  const datacenters: Record<string, string> = {};

  async function start(name: string) {
    const lease = await epoxy.lease({ ttlMs });
    const service = createService({ name, datacenters, epoxy, lease }).listen(0, "127.0.0.1");
    t.after(() => service.close().closeAllConnections());
    await once(service, "listening");
    datacenters[name] = `http://127.0.0.1:${(service.address() as AddressInfo).port}`;
    async function put(key: string) {
      const response = await fetch(`${datacenters[name]}/actors/${key}`, { method: "PUT" });
      const body = (await response.json()) as { datacenter?: string; outcome?: string };
      return [response.status, body.datacenter ?? body.outcome];
    }
    return { lease, put };
  }
  return { server, paris: await start("paris"), tokyo: await start("tokyo") };
}

test("an actor is recreated elsewhere once its owner's lease has expired", async (t) => {
  const { server, paris, tokyo } = await startServices(t);
  assert.deepEqual(await paris.put("alice"), [201, "paris"]);
  assert.deepEqual(await tokyo.put("alice"), [200, "paris"]);
  await server.advanceTime(ttlMs, { keep: [tokyo.lease] });
  assert.deepEqual(await tokyo.put("alice"), [201, "tokyo"]);
});

test("a reservation whose response was lost still decides the owner", async (t) => {
  const { server, paris, tokyo } = await startServices(t);
  await server.loseNextResponse();
  assert.deepEqual(await paris.put("alice"), [503, "unknown"]);
  assert.deepEqual(await tokyo.put("alice"), [201, "paris"]);
});
