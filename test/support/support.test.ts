import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { connect } from "node:net";
import { test } from "node:test";
import { promisify } from "node:util";
import { freePorts } from "./ports.ts";
import { startRedis } from "./redis.ts";

test("free ports differ, also from those of another process, and are not ephemeral", async () => {
  const code = `import("${new URL("ports.ts", import.meta.url)}").then(async (m) => console.log(JSON.stringify(await m.freePorts(200))))`;
  const own = await freePorts(200);
  const { stdout } = await promisify(execFile)(process.execPath, ["--import", "tsx", "-e", code]);
  const ports = [...own, ...JSON.parse(stdout)];
  assert.equal(new Set(ports).size, 400);
  assert.ok(Math.max(...ports) < 32_768);
});

test("Redis keeps what it acknowledged over a kill, and leaves nothing behind", async (t) => {
  const redis = await startRedis();
  t.after(() => redis.stop());
  assert.equal(await send(redis.port, "SET a 1"), "+OK");
  const before = redis.pid();
  await redis.kill();
  await assert.rejects(send(redis.port, "GET a"));
  await redis.restart();
  assert.notEqual(redis.pid(), before);
  assert.equal(await send(redis.port, "GET a"), "$1");
  await redis.stop();
  assert.equal(existsSync(redis.folder), false);
});

/** Returns the first line of the reply. */
function send(port: number, command: string): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect({ port, host: "127.0.0.1" }, () => socket.write(`${command}\r\n`));
    socket.once("error", reject);
    socket.once("data", (data) => {
      socket.destroy();
      resolve(data.toString().split("\r\n")[0] as string);
    });
  });
}
