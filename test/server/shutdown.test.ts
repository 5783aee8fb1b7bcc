/** How a whole server stops, inside this process: the shutdown delay, and a start that fails. */
import assert from "node:assert/strict";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { once } from "node:events";
import { createServer } from "node:net";
import { type TestContext, test } from "node:test";
import { Redis } from "ioredis";
import { MULTIPLEXED_PATH } from "../../server/routes/multiplexed.ts";
import { runServer } from "../../server/run-server.ts";
import { loadSettings } from "../../server/settings/settings.ts";
import { freePorts } from "../support/ports.ts";
import { startRedis } from "../support/redis.ts";
import { until } from "../support/steady-cluster.ts";
import { useSteadySystemClock } from "../support/steady-server.ts";

async function setUp(t: TestContext, shutdownDelayMs: number) {
  useSteadySystemClock(t);
  const redis = await startRedis();
  t.after(() => redis.stop());
  const [apiListen, peerListen, temporal] = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
  const flags = {
    redis: redis.url,
    apiListen,
    peerListen,
    temporal,
    logLevel: "silent",
    bootstrap: true,
  };
  const settings = loadSettings({
    flags,
    environment: { EPOXY_SHUTDOWN_DELAY_MS: String(shutdownDelayMs) },
  });
  const send = (path: string, init?: RequestInit) => fetch(`http://${apiListen}${path}`, init);
  const untilReady = () =>
    until("it is ready", async () => (await send("/readyz").catch(() => null))?.status === 200);
  return { settings, send, untilReady };
}

test("during the shutdown delay /readyz fails, requests are served and close their connection, and a second signal ends it", async (t) => {
  const { settings, send, untilReady } = await setUp(t, 3_600_000);
  const running = runServer(settings);
  await untilReady();
  assert.equal((await send("/healthz")).headers.get("connection"), "keep-alive");
  process.emit("SIGTERM");
  for (const path of ["/readyz", "/readyz?exclude=joining"]) {
    const response = await send(path);
    const { reasons } = (await response.json()) as { reasons: string[] };
    assert.deepEqual([response.status, reasons[0]], [503, "this server is shutting down"]);
  }
  const body = JSON.stringify({ requests: [{ method: "GET", path: "/v1/kv/k" }] });
  const requests: readonly (readonly [string, RequestInit?])[] = [
    ["/healthz"],
    ["/v1/kv/k", { method: "PUT", body: "v" }],
    ["/v1/kv/k"],
    [MULTIPLEXED_PATH, { method: "POST", body, headers: { "content-type": "application/json" } }],
  ];
  for (const [path, init] of requests) {
    // A stall of the machine can time out a request to Redis.
    await until(`${path} is served`, async () => {
      const response = await send(path, init);
      assert.equal(response.headers.get("connection"), "close", await response.text());
      return response.status === 200;
    });
  }
  process.emit("SIGTERM");
  await running;
  assert.equal(process.listenerCount("SIGTERM"), 0);
});

test("the shutdown delay ends by itself", async (t) => {
  const { settings, send, untilReady } = await setUp(t, 50);
  const running = runServer(settings);
  await untilReady();
  process.emit("SIGTERM");
  await running;
  await assert.rejects(send("/healthz"));
});

test("a server whose peer port is in use closes its API and its store", async (t) => {
  const { settings, send } = await setUp(t, 3_600_000);
  const taken = createServer().listen(settings.peerListen.port, "127.0.0.1");
  t.after(() => taken.close());
  await once(taken, "listening");
  await assert.rejects(runServer(settings), /cannot listen for peers/);
  await assert.rejects(send("/healthz"));
  const redis = new Redis(settings.storeUrl);
  t.after(() => redis.disconnect());
  await until("only this test is connected to Redis", async () =>
    /^connected_clients:1\r$/m.test(await redis.info("clients")),
  );
});

test("the shutdown delay is a whole number of milliseconds", () => {
  assert.equal(
    loadSettings({ flags: { shutdownDelayMs: "5s" }, environment: {} }).shutdownDelayMs,
    5_000,
  );
  for (const shutdownDelayMs of ["-1", "1.5", "2h", "3600001"])
    assert.throws(
      () => loadSettings({ flags: { shutdownDelayMs }, environment: {} }),
      /shutdown-delay-ms must be a whole number/,
    );
});

test("both ports close idle connections after the keep-alive timeout that is set", async (t) => {
  const { settings, untilReady } = await setUp(t, 0);
  const given = (keepAliveTimeoutMs?: string) =>
    loadSettings({ flags: { keepAliveTimeoutMs }, environment: {} }).keepAliveTimeoutMs;
  assert.equal(given(), 72_000);
  assert.throws(() => given("0"), /keep-alive-timeout-ms must be a whole number from 1000/);
  const running = runServer({ ...settings, keepAliveTimeoutMs: given("620s") });
  await untilReady();
  const timeouts = new Map();
  const onRequest = ({ server }) => timeouts.set(server, server.keepAliveTimeout);
  subscribe("http.server.request.start", onRequest);
  t.after(() => unsubscribe("http.server.request.start", onRequest));
  const { headers } = await fetch(`${settings.apiUrl}/healthz`);
  await fetch(settings.peerUrl);
  process.emit("SIGTERM");
  await running;
  assert.deepEqual(
    [headers.get("keep-alive"), ...timeouts.values()],
    ["timeout=620", 620_000, 620_000],
  );
});
