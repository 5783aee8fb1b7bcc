/** A real server without a config file, whose audit log goes to a pipe. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { test } from "node:test";
import { launcher } from "../../cli/package-root.ts";
import { freePorts } from "../support/ports.ts";
import { startRedis } from "../support/redis.ts";
import { eventually, hangTimeoutMs } from "../support/wait.ts";

test("a server outlasts SIGHUP and an unread stdout, and still stops on SIGTERM", async (t) => {
  const redis = await startRedis();
  t.after(() => redis.stop());
  const [api, peer, temporal] = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
  const flags = [
    "--store",
    redis.url,
    "--api-listen",
    api,
    "--peer-listen",
    peer,
    "--temporal",
    temporal,
    "--audit-log",
    "stdout",
  ];
  const server = spawn(process.execPath, [launcher, "server", "--bootstrap", ...flags], {
    stdio: ["ignore", "pipe", "ignore"],
  });
  t.after(() => void server.kill("SIGKILL"));
  const send = (path, init) => fetch(`http://${api}${path}`, init);
  const untilText = (path, pattern) =>
    eventually(`${path} has ${pattern}`, hangTimeoutMs, async () =>
      pattern.test(await (await send(path)).text()),
    );
  const put = async () => (await send("/v1/kv/k", { method: "PUT", body: "v" })).status;
  // Its line is larger than the buffers of the pipe.
  const commands = Array.from({ length: 500 }, (_, i) => ({
    kind: "delete",
    key: `${i}`.padEnd(1_024, "k"),
  }));
  const fillPipe = () =>
    send("/v1/proposals", {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ commands }),
    });

  await untilText("/readyz", /"ready":true/);
  server.kill("SIGHUP");
  assert.equal(await put(), 200);
  const held = fillPipe();
  await untilText("/readyz", /auditStalled/);
  await untilText("/metrics", /^epoxy_ready 0$/m);
  assert.deepEqual([await put(), (await send("/v1/kv/k")).status], [503, 200]);
  server.stdout.resume();
  assert.equal((await held).status, 200);
  await untilText("/readyz", /"ready":true/);
  assert.equal(await put(), 200);

  server.stdout.pause();
  const unacknowledged = assert.rejects(fillPipe());
  await untilText("/readyz", /auditStalled/);
  server.kill("SIGTERM");
  assert.deepEqual(await once(server, "exit"), [0, null]);
  await unacknowledged;
});
