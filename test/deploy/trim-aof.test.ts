/** The repair of an append-only file after a power loss, on a real Redis. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { appendFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Redis } from "ioredis";
import { repository, textOf } from "../support/doc-blocks.ts";
import { startShippedRedis } from "../support/redis.ts";

const shell = (script: string, ...args: string[]) =>
  execFileSync("sh", ["-c", script, "sh", ...args], { stdio: "pipe" });
const script = textOf("deploy/redis/trim-aof.sh");
const zeros = (count: number) => "\0".repeat(count);

test("trim-aof.sh", async (t) => {
  const redis = await startShippedRedis();
  t.after(() => redis.stop());
  const [file, base] = ["incr.aof", "base.rdb"].map((name) =>
    join(redis.folder, "appendonlydir", `appendonly.aof.1.${name}`),
  );
  const lastCommand = async (name: string, ...args: string[]) => {
    const client = new Redis(redis.url);
    const reply = await client.call(name, ...args).finally(() => client.disconnect());
    await redis.kill();
    return reply;
  };
  const value = zeros(70_000);
  await lastCommand("SET", "acknowledged", value);
  const synced = readFileSync(file, "latin1");
  const assertFileIs = (expected: string) =>
    assert.ok(readFileSync(file, "latin1") === expected, "the file has other bytes");

  await t.test("is needed, since Redis refuses a tail of zeros", async () => {
    appendFileSync(file, zeros(600));
    await assert.rejects(redis.restart(), /did not come up/);
  });

  const tails = {
    "no tail": "",
    "one zero": zeros(1),
    "zeros up to the end of a block": zeros(2 * 65_536 - synced.length),
    "several blocks of zeros": zeros(200_000),
    "zeros after part of a command": `*3\r\n$3\r\nSET\r\n$12\r\nacknowledged\r\n$9\r\nnew${zeros(600)}`,
    "zeros after part of a transaction": `*1\r\n$5\r\nMULTI\r\n*2\r\n$3\r\nDEL\r\n$12\r\nacknowledged\r\n${zeros(600)}`,
  };
  for (const [name, tail] of Object.entries(tails)) {
    await t.test(`keeps an acknowledged value of zeros in a file with ${name}`, async () => {
      writeFileSync(file, synced + tail);
      shell(script, redis.folder);
      await redis.restart();
      assert.ok((await lastCommand("GET", "acknowledged")) === value);
      assertFileIs(synced);
    });
  }

  await t.test(
    "changes neither zeros in the middle, nor the base file, nor a file that it cannot read",
    () => {
      const corrupt = synced + zeros(600) + synced;
      writeFileSync(file, corrupt);
      appendFileSync(base, zeros(8));
      const before = readFileSync(base);
      shell(script, redis.folder);
      assert.throws(
        () => shell(`dd() { return 1; }\n${script}`, redis.folder),
        ({ stderr }) => stderr.includes("cannot be read"),
      );
      assertFileIs(corrupt);
      assert.deepEqual(readFileSync(base), before);
    },
  );

  await t.test(
    "runs before the start in the chart, in Compose and under systemd, also on an empty volume",
    () => {
      const empty = join(redis.folder, "empty");
      mkdirSync(empty);
      for (const [caller, mount, source] of [
        ["deploy/helm/epoxy/files/start-valkey.sh", "/etc/epoxy/valkey", "deploy/helm/epoxy/files"],
        ["deploy/compose/start-valkey.sh", "/etc/epoxy/redis", "deploy/redis"],
        ["deploy/systemd/redis-server.service.d/epoxy.conf", "/opt/epoxy", "."],
      ]) {
        const [command] = /\bsh \S+trim-aof\.sh \/var\/lib\/redis$/m.exec(textOf(caller));
        writeFileSync(file, synced + zeros(600));
        for (const data of [empty, redis.folder])
          shell(
            command.replace(mount, '"$1"').replace("/var/lib/redis", '"$2"'),
            join(repository, source),
            data,
          );
        assertFileIs(synced);
      }
    },
  );
});
