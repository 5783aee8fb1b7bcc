/** A server process from its start to its end, inside this one. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { runServer } from "../../server/run-server.ts";
import { loadSettings } from "../../server/settings/settings.ts";
import { freePort } from "../support/ports.ts";
import { startRedis } from "../support/redis.ts";
import { until } from "../support/steady-cluster.ts";

test("SIGHUP does not end a process that still waits for its store, even without a file to reload", async (t) => {
  const before = process.listeners("SIGHUP");
  t.after(() => {
    for (const listener of process.listeners("SIGHUP"))
      if (!before.includes(listener)) process.off("SIGHUP", listener);
  });
  // Redis is not there, so it never gets as far as its own signal handlers. A fast clock shortens
  // the connect timeout.
  const now = performance.now.bind(performance);
  t.mock.method(performance, "now", () => 100 * now());
  const flags = { redis: `redis://127.0.0.1:${await freePort()}`, logLevel: "silent" };
  const starting = runServer(loadSettings({ flags, environment: {} }));
  assert.equal(process.listenerCount("SIGHUP"), before.length + 1);
  await assert.rejects(starting, /cannot be reached/);
});

test("a signal during startup ends the process", async (t) => {
  const redis = await startRedis();
  t.after(() => redis.stop());
  const flags = {
    redis: redis.url,
    apiListen: `127.0.0.1:${await freePort()}`,
    peerListen: `127.0.0.1:${await freePort()}`,
    temporal: "127.0.0.1:1",
    logLevel: "silent",
    bootstrap: true,
  };
  const onListener = (name: string | symbol) => {
    if (name === "SIGTERM") setImmediate(() => process.emit("SIGTERM"));
  };
  process.on("newListener", onListener);
  t.after(() => process.off("newListener", onListener));
  await runServer(loadSettings({ flags, environment: {} }));
  assert.equal(process.listenerCount("SIGTERM"), 0);
});

test("tokens that are added to its config file take effect while it serves", async (t) => {
  const redis = await startRedis();
  t.after(() => redis.stop());
  const folder = mkdtempSync(join(tmpdir(), "epoxy-"));
  t.after(() => rmSync(folder, { recursive: true }));
  const config = join(folder, "epoxy.json");
  const write = (token: string) =>
    writeFileSync(config, JSON.stringify({ tokens: [{ scope: "read", token }] }));
  write("the-token-from-before");
  const api = `127.0.0.1:${await freePort()}`;
  const flags = {
    config,
    redis: redis.url,
    apiListen: api,
    peerListen: `127.0.0.1:${await freePort()}`,
    temporal: "127.0.0.1:1",
    logLevel: "silent",
  };
  const load = () => loadSettings({ flags, environment: {} });
  const running = runServer(load(), load);
  const send = (token: string) =>
    fetch(`http://${api}/metrics`, { headers: { authorization: `Bearer ${token}` } }).then(
      ({ status }) => status,
      () => 0,
    );
  await until("it serves", async () => (await send("the-token-from-before")) === 200);
  write("the-token-from-now-on");
  await until("the new token counts", async () => (await send("the-token-from-now-on")) === 200);
  assert.equal(await send("the-token-from-before"), 401);
  process.emit("SIGTERM");
  await running;
});
