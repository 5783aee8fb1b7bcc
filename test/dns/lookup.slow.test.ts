/**
 * Names whose name server does not respond, on Node's real thread pool. Their lookups never end, so
 * no test depends on timing.
 */
import assert from "node:assert/strict";
import { execFileSync, fork } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, type TestContext, test } from "node:test";
import { lacksCompiler } from "../faults/torture/disk/synced.ts";
import { startRedis } from "../support/redis.ts";
import { hangTimeoutMs, until } from "../support/wait.ts";
import type { calls } from "./program.ts";

const LOST = ["lost-1.test", "lost-2.test"];
const options = { timeout: hangTimeoutMs };
const missing = lacksCompiler();
let folder = "";

function startProgram(t: TestContext) {
  const zone = mkdtempSync(join(folder, "zone-"));
  const env = {
    ZONE: zone,
    LD_PRELOAD: join(folder, "name-server.so"),
    HOME: zone,
    TMPDIR: tmpdir(),
  };
  const child = fork(join(import.meta.dirname, "program.ts"), {
    env,
    execArgv: ["--import", "tsx"],
  }).setMaxListeners(0);
  t.after(() => child.kill("SIGKILL"));
  let lastId = 0;
  const call = (name: keyof typeof calls, ...args: unknown[]) =>
    new Promise((resolve, reject) => {
      const id = ++lastId;
      child.on(
        "message",
        (reply) => reply.id === id && (reply.error ? reject(reply.error) : resolve(reply.value)),
      );
      child.send({ id, name, args });
    });
  const setAddress = (host: string, address: string) => writeFileSync(join(zone, host), address);
  /** The process of each call of getaddrinfo for this name. */
  const pidsOf = (host: string) =>
    (
      readFileSync(join(zone, `${host}.pids`), { encoding: "utf8", flag: "a+" }).match(/\d+/g) ?? []
    ).map(Number);
  const untilAsked = (hosts: readonly string[]) =>
    until(`${hosts} are looked up`, () => hosts.every((host) => pidsOf(host).length > 0));
  for (const host of LOST) setAddress(host, "");
  setAddress("up.test", "127.0.0.1");
  return { child, call, setAddress, pidsOf, untilAsked };
}

const schemes = [
  ["peer", "http://"],
  ["client", "http://"],
  ["backup", "http://"],
  ["store", "redis://"],
  ["store", "rediss://"],
  ["store", "postgres://epoxy@"],
] as const;

/** Only the TCP connection matters, so the server speaks no protocol. */
async function assertConnects(
  t: TestContext,
  connect: (address: string) => Promise<unknown>,
): Promise<void> {
  const server = createServer((socket) => socket.destroy()).listen(0, "127.0.0.1");
  t.after(() => server.close());
  await once(server, "listening");
  connect(`up.test:${server.address().port}`).catch(() => {});
  await once(server, "connection");
}

describe("name resolution", { skip: missing !== null && `it needs ${missing}` }, () => {
  before(() => {
    folder = mkdtempSync(join(tmpdir(), "epoxy-dns-"));
    execFileSync("cc", [
      "-shared",
      "-fPIC",
      "-o",
      join(folder, "name-server.so"),
      join(import.meta.dirname, "name-server.c"),
      "-ldl",
    ]);
  });
  after(() => rmSync(folder, { recursive: true, force: true }));

  test(
    "a new process that has tried two lost regions reaches a peer, an API, its store and Temporal",
    options,
    async (t) => {
      const { call, untilAsked } = startProgram(t);
      for (const [name, scheme] of schemes)
        for (const host of LOST) call(name, `${scheme}${host}`).catch(() => {});
      await untilAsked(LOST);
      await call("lookup", "up.test");
      for (const [name, scheme] of [...schemes, ["temporal", ""]])
        await assertConnects(t, (address) => call(name, scheme + address));
      const redis = await startRedis();
      t.after(() => redis.stop());
      assert.equal(await call("pingAfterReconnect", "up.test", redis.port), "PONG");
    },
  );

  test(
    "results and errors are those of dns.lookup, even while other code blocks the thread pool",
    options,
    async (t) => {
      const { call, setAddress, untilAsked } = startProgram(t);
      const expected = [
        await call("builtIn", "up.test"),
        await call("builtIn", "none.test").catch((error) => error),
      ];
      const results = () =>
        Promise.all(
          ["up.test", "none.test"].map((host) =>
            call("lookup", host, { all: true }).catch((error) => error),
          ),
        );
      assert.deepEqual(await results(), expected);
      for (const host of LOST) void call("builtIn", host);
      await untilAsked(LOST);
      assert.deepEqual(await results(), expected);
      setAddress("up.test", "::1");
      assert.equal(await call("lookup", "up.test"), "::1");
    },
  );

  test(
    "retries share a lookup, a name that returns resolves, and the program then ends by itself",
    options,
    async (t) => {
      const { child, call, setAddress, pidsOf } = startProgram(t);
      const retries = Array.from({ length: 100 }, () => call("lookup", LOST[0]));
      await call("lookup", "up.test");
      setAddress(LOST[0], "127.0.0.2");
      assert.deepEqual(new Set(await Promise.all(retries)), new Set(["127.0.0.2"]));
      assert.ok(pidsOf(LOST[0]).length <= 2);
      child.disconnect();
      assert.deepEqual(await once(child, "exit"), [0, null]);
    },
  );

  test("the resolver process ends with a program that is killed", options, async (t) => {
    const { child, call, pidsOf, untilAsked } = startProgram(t);
    for (const host of LOST) void call("lookup", host);
    await untilAsked(LOST);
    // A zombie has no executable.
    const isRunning = () => existsSync(`/proc/${pidsOf(LOST[1])[0]}/exe`);
    assert.ok(isRunning());
    child.kill("SIGKILL");
    await until("the resolver has ended", () => !isRunning());
  });

  test("a lookup survives the death of the resolver process", options, async (t) => {
    const { call, setAddress, pidsOf, untilAsked } = startProgram(t);
    const [, second] = LOST.map((host) => call("lookup", host));
    await untilAsked(LOST);
    process.kill(pidsOf(LOST[1])[0], "SIGKILL");
    setAddress(LOST[1], "127.0.0.2");
    assert.equal(await second, "127.0.0.2");
  });

  test(
    "without a child process, one lost name blocks nothing, and with two the last known address is used",
    options,
    async (t) => {
      const { call, untilAsked } = startProgram(t);
      await call("setExecPath", join(folder, "node"));
      for (let i = 0; i < 10; i++) void call("lookup", LOST[0]);
      assert.equal(await call("lookupOrLastKnown", "up.test"), "127.0.0.1");
      void call("lookup", LOST[1]);
      await untilAsked(LOST);
      assert.equal(await call("lookupOrLastKnown", "up.test"), "127.0.0.1");
    },
  );

  test(
    "an application's replacement of dns.lookup still decides the address",
    options,
    async (t) => {
      const { call } = startProgram(t);
      await call("addAlias", "alias.test", "up.test");
      void call("lookup", LOST[0]);
      assert.equal(await call("lookup", "alias.test"), "127.0.0.1");
    },
  );
});
