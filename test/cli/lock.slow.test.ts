/**
 * The guarantees of `epoxy lock` for the processes of its command, with real processes and three
 * replicas in memory.
 */

import assert from "node:assert/strict";
import { type StdioOptions, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { listProcesses } from "../../cli/job/process-table.ts";
import { launcher } from "../../cli/package-root.ts";
import { createClient } from "../../epoxy-client/src/client.ts";
import { startFaultyProxy } from "../support/faulty-proxy.ts";
import { adminToken, servedCluster } from "../support/served-cluster.ts";
import { eventually, hangTimeoutMs, until } from "../support/wait.ts";
import { spawnCli } from "./api-stub.ts";

const hasScript =
  spawnSync("script", ["--version"], { encoding: "utf8" }).stdout?.includes("util-linux") === true;
const linuxOnly = { skip: process.platform !== "linux" && "needs Linux" };
const isAlive = (pid: number): boolean => listProcesses().some((each) => each.pid === pid);

/**
 * Scripts run in the test's folder. Their loops end when it is removed, so a failed test leaves no
 * process behind.
 */
const scripts = {
  /** Takes its time to stop: after SIGTERM it works until the file `go-NAME` exists. */
  "worker.sh": `trap 'echo stopping; while [ -e worker.sh ] && [ ! -e go-$1 ]; do sleep 0.1; done; exit' TERM
    echo "worker $$ runs"; while [ -e worker.sh ]; do sleep 0.1; done`,
  "signals.sh": `for name in HUP INT QUIT USR1 USR2 ALRM; do trap "echo got $name" $name; done
    ulimit -c 0; echo ready; while [ -e worker.sh ]; do sleep 0.1; done`,
  "prompts.sh": `echo ready; read -r a; read -r b < /dev/tty; trap 'echo interrupted; stop=1' INT; echo "read $a $b"
    while [ -e worker.sh ] && [ -z "$stop" ]; do sleep 0.1; done; sleep 1; exit 6`,
  /** `timeout` starts a process group, and `setsid` a session. */
  "groups.sh": `trap '' USR2; timeout 600 env -i sh -c "trap '' USR2; . ./worker.sh" &
    trap 'echo got USR2' USR2; setsid sh -c 'echo "daemon $$ runs"; while [ -e worker.sh ]; do sleep 0.1; done' &
    while [ -e worker.sh ]; do sleep 0.1; done`,
  /** The worker is an orphan from the start. */
  "orphan.sh": `(sh worker.sh orphan &); echo "epoxy $PPID."; while [ -e worker.sh ]; do sleep 0.1; done`,
};

async function stage(t: TestContext) {
  const { places } = await servedCluster(t);
  const client = createClient({ endpoints: [places[1].apiUrl], token: adminToken });
  const cwd = mkdtempSync(join(tmpdir(), "epoxy-lock-"));
  t.after(() => rmSync(cwd, { recursive: true, force: true }));
  t.after(() => client.close());
  for (const [name, text] of Object.entries(scripts)) writeFileSync(join(cwd, name), `${text}\n`);
  const env = { ...process.env, EPOXY_API: places[0].apiUrl, EPOXY_TOKEN: adminToken };
  const start = (program: string, args: readonly string[], stdio: StdioOptions = "pipe") => {
    // Detached, so that it has no terminal even if the test run has one.
    const child = spawn(program, args, { cwd, env, stdio, detached: true });
    t.after(() => child.kill("SIGKILL"));
    let output = "";
    for (const stream of [child.stdout, child.stderr])
      stream?.on("data", (chunk) => (output += chunk));
    const prints = async (pattern: RegExp): Promise<number> => {
      await until(`it prints ${pattern}`, () => pattern.test(output), hangTimeoutMs).catch(
        (error) => assert.fail(`${error}\n${output}`),
      );
      return Number(pattern.exec(output)?.[1]);
    };
    return {
      child,
      prints,
      output: () => output,
      code: once(child, "close").then(([code]) => code),
    };
  };
  return {
    client,
    cwd,
    places,
    lock: (args: readonly string[], stdio?: StdioOptions) =>
      start(process.execPath, [launcher, "lock", "--ttl", "600", ...args], stdio),
    epoxy: (args: readonly string[]) => start(process.execPath, [launcher, ...args]),
    atTerminal: (words: string) =>
      start("script", [
        "-qec",
        `exec "${process.execPath}" "${launcher}" lock --ttl 600 ${words}`,
        "/dev/null",
      ]),
    isHeld: async (key: string) => (await client.get(key)) !== null,
    letStop: (name: string) => writeFileSync(join(cwd, `go-${name}`), ""),
  };
}

test("epoxy lock", { concurrency: 3 }, async (t) => {
  const { client, cwd, places, lock, epoxy, atTerminal, isHeld, letStop } = await stage(t);
  const terminal = { skip: !hasScript && "needs script of util-linux" };
  await Promise.all([
    t.test(
      "passes SIGTERM to the workers of a script, and holds the lock until they have exited",
      async () => {
        const { child, prints, code } = lock([
          "term",
          "--",
          "sh",
          "-c",
          "sh worker.sh term; echo never",
        ]);
        const worker = await prints(/worker (\d+) /);
        child.kill("SIGTERM");
        await prints(/stopping/);
        await prints(/holding the lock until/);
        assert.equal(await isHeld("term"), true);
        letStop("term");
        assert.deepEqual([await code, isAlive(worker), await isHeld("term")], [143, false, false]);
      },
    ),

    t.test(
      "shares a semaphore, shows its holders and waiters, and leaves the queue when it is stopped",
      async () => {
        const args = [
          "--limit",
          "2",
          "--ordered",
          "pool",
          "sh",
          "-c",
          'echo "lease $EPOXY_LOCK_LEASE slot $EPOXY_LOCK_SLOT"; read -r _',
        ];
        const holders = [lock(args), lock(args)];
        assert.deepEqual(
          (await Promise.all(holders.map(({ prints }) => prints(/slot (\d)/)))).sort(),
          [0, 1],
        );
        const waiter = lock(["--owner", "third", ...args.filter((arg) => arg !== "--ordered")]);
        await eventually(
          "it waits",
          hangTimeoutMs,
          async () => (await client.lockStatus("pool")).waiters.length > 0,
        );
        const status = epoxy(["lock-status", "pool"]);
        assert.equal(await status.code, 0);
        for (const { output } of holders)
          assert.ok(status.output().includes(/lease (\w+)/.exec(output())?.[1] as string));
        assert.match(status.output(), /holds slot 1 of 2.*:\d+\s+waits.*third/);
        waiter.child.kill("SIGTERM");
        assert.deepEqual([await waiter.code, (await client.lockStatus("pool")).waiters], [143, []]);
        const other = lock(["--limit", "3", "pool", "true"]);
        await other.prints(/held with the limit 2, not 3/);
        assert.equal(await other.code, 1);
        for (const { child } of holders) child.stdin?.end("\n");
        assert.deepEqual(
          [await Promise.all(holders.map(({ code }) => code)), await isHeld("pool")],
          [[0, 0], false],
        );
      },
    ),

    t.test("passes on every signal that would end it", async () => {
      const { child, prints, code, output } = lock(["signals", "sh", "signals.sh"]);
      await prints(/ready/);
      for (const name of ["HUP", "INT", "QUIT", "USR1", "USR2", "ALRM"] as const) {
        child.kill(`SIG${name}`);
        await prints(new RegExp(`got ${name}`));
      }
      assert.equal(await isHeld("signals"), true);
      child.kill("SIGTERM");
      assert.equal(await code, 143);
      assert.doesNotMatch(output(), /Debugger/);
    }),

    t.test(
      "stops all processes when the lock is lost, says why, and does not exit with 0",
      async () => {
        const { prints, code, output } = lock([
          "lost",
          "sh",
          "-c",
          "trap 'exit 0' TERM; sh worker.sh lost & wait",
        ]);
        const worker = await prints(/worker (\d+) /);
        await client.revokeLease((await client.get("lost"))?.lease as string);
        assert.notEqual(await code, 0);
        assert.match(output(), /lost the lock "lost": .*revoked/);
        assert.equal(isAlive(worker), false);
      },
    ),

    t.test("reports a loss just before the command's end", async () => {
      const { child, prints, code, output } = lock(["late", "sh", "-c", "echo ready; read -r _"]);
      await prints(/ready/);
      await client.delete("late");
      child.stdin?.end("\n");
      assert.notEqual(await code, 0);
      assert.match(output(), /lost the lock "late"/);
    }),

    t.test("kills its command when it is itself killed without a terminal", async () => {
      const { child, prints } = lock(["kill", "sh", "-c", "sh worker.sh kill; echo never"]);
      const worker = await prints(/worker (\d+) /);
      child.kill("SIGKILL");
      await until("the worker is gone", () => !isAlive(worker));
    }),

    ...[[], [process.execPath, launcher, "lock", "inner"]].map((inner) =>
      t.test(
        `kills all groups of its ${inner.length > 0 ? "nested " : ""}command, but no daemon, when it is killed`,
        linuxOnly,
        async () => {
          const { child, prints } = lock([`groups-${inner.length}`, ...inner, "sh", "groups.sh"]);
          const worker = await prints(/worker (\d+) /);
          const daemon = await prints(/daemon (\d+) /);
          // A forwarded signal shows that the start is over.
          child.kill("SIGUSR2");
          await prints(/got USR2/);
          const children = listProcesses().filter(({ parent }) => parent === child.pid);
          assert.ok(isAlive(worker));
          child.kill("SIGKILL");
          await until(
            "the worker and the guard are gone",
            () => ![worker, ...children.map(({ pid }) => pid)].some(isAlive),
          );
          assert.ok(isAlive(daemon));
        },
      ),
    ),

    t.test("kills its command when it is killed while it starts the command", async () => {
      const { prints } = lock([
        "early",
        "sh",
        "-c",
        'echo "worker $$ runs"; kill -s KILL $PPID; sh worker.sh early',
      ]);
      const worker = await prints(/worker (\d+) /);
      await until("the worker is gone", () => !isAlive(worker));
    }),

    t.test("says that an enclosing lock holds the key", async () => {
      const inner = [process.execPath, launcher, "lock", "--wait", "0", "nested", "true"];
      const { code, output } = lock(["nested", ...inner]);
      assert.equal(await code, 3);
      assert.match(output(), /an enclosing epoxy lock holds "nested", and locks are not reentrant/);
      assert.doesNotMatch(output(), /another client/);
    }),

    t.test("hedges a read that its first endpoint does not serve", async (t) => {
      const first = await startFaultyProxy(t, places[0].apiUrl);
      const second = await startFaultyProxy(t, places[2].apiUrl);
      // The read after the command has time for only one attempt.
      const isRead = (request: string) => /^GET \/v1\/kv(?!.*read=local)/.test(request);
      first.fault = (request) => (isRead(request) ? "hold" : "none");
      const { code } = lock(["--api", `${first.url},${second.url}`, "hedged", "true"]);
      assert.equal(await code, 0);
      await until("the second endpoint has it", () => second.seen.some(isRead), hangTimeoutMs);
    }),

    t.test("does not wait for a daemon", async () => {
      const daemon = `require("child_process").spawn("sh", ["worker.sh", "daemon"], { detached: true, stdio: "ignore" }).unref()`;
      assert.equal(await lock(["daemon", process.execPath, "-e", daemon]).code, 0);
    }),

    t.test(
      "waits out an outage with a warning, and gives the command its arguments and open files",
      async (t) => {
        const proxy = await startFaultyProxy(t, places[0].apiUrl);
        proxy.fault = () => 503;
        const file = openSync(join(cwd, "out"), "w");
        const command = [
          "sh",
          "-c",
          'echo "$@" >&3; echo socket >&5',
          "sh",
          "-h",
          "--json",
          "--wait",
          "--",
          "b",
        ];
        const { child, prints, code } = lock(
          ["args", "--api", proxy.url, ...command],
          ["pipe", "pipe", "pipe", file, "ignore", "pipe"],
        );
        closeSync(file);
        const socket = once(child.stdio.at(5) as NodeJS.ReadableStream, "data");
        await prints(/still waiting for the lock "args": .*503/);
        proxy.fault = () => "none";
        assert.equal(await code, 0);
        assert.deepEqual(
          [readFileSync(join(cwd, "out"), "utf8"), String(await socket)],
          ["-h --json --wait -- b\n", "socket\n"],
        );
      },
    ),

    t.test(
      "leaves typing, /dev/tty and a single Ctrl-C to the command at a terminal",
      terminal,
      async () => {
        const { child, prints, code, output } = atTerminal("typing sh prompts.sh");
        await prints(/ready/);
        child.stdin?.write("one\ntwo\n");
        await prints(/read one two/);
        child.stdin?.write("\x03");
        assert.deepEqual(
          [await code, output().match(/interrupted/g)?.length, await isHeld("typing")],
          [6, 1, false],
        );
      },
    ),

    t.test("signals and waits for orphans at a terminal too", terminal, async () => {
      const { prints, code } = atTerminal("orphan sh orphan.sh");
      const worker = await prints(/worker (\d+) /);
      process.kill(await prints(/epoxy (\d+)\./), "SIGTERM");
      await prints(/stopping/);
      await prints(/holding the lock until/);
      assert.equal(await isHeld("orphan"), true);
      letStop("orphan");
      assert.deepEqual([await code, isAlive(worker), await isHeld("orphan")], [143, false, false]);
    }),
  ]);
});

test("ps gives the parent, the group and the variables of a process, for systems without /proc", async (t) => {
  const child = spawn("sleep", ["60"], { detached: true, env: { ...process.env, MARKED: "1" } });
  t.after(() => child.kill());
  await once(child, "spawn");
  const found = listProcesses("ps").find(({ pid }) => pid === child.pid);
  assert.deepEqual(
    [found?.parent, found?.group, found?.hasVariable("MARKED"), found?.hasVariable("MARK")],
    [process.pid, child.pid, true, false],
  );
});

test("a lock is held while its command runs, which gives the exit code", async (t) => {
  const env = { EPOXY_TOKEN: adminToken };
  const { cluster, places } = await servedCluster(t);
  const at = (datacenter: number) => ["--api", places[datacenter - 1]?.apiUrl as string];
  const command = [
    process.execPath,
    "-e",
    "console.log('token', process.env.EPOXY_LOCK_TOKEN); process.exit(7)",
  ];
  const first = await spawnCli([...at(1), "lock", "report", "--ttl", "5", "--", ...command], {
    env,
  });
  assert.deepEqual([first.code, first.stdout], [7, "token 1\n"], first.stderr);
  assert.equal(await cluster.read(2, "report"), null);

  const wait = [
    process.execPath,
    "-e",
    "process.on('SIGTERM', () => process.exit(9)); setInterval(() => {}, 1000); console.log('runs')",
  ];
  const child = spawn(process.execPath, [launcher, ...at(1), "lock", "report", "--", ...wait], {
    env: { ...process.env, ...env },
  });
  t.after(() => child.kill("SIGTERM"));
  await once(child.stdout, "data");
  const refused = await spawnCli([...at(2), "lock", "report", "--wait", "0", "--", "true"], {
    env,
  });
  assert.equal(refused.code, 3, refused.stderr);
  assert.match(refused.stderr, /another client holds "report"/);
  child.kill("SIGTERM");
  assert.deepEqual(await once(child, "exit"), [9, null]);
  assert.equal(await cluster.read(2, "report"), null);
  const missing = await spawnCli([...at(3), "lock", "report", "--", "no-such-program"], { env });
  assert.equal(missing.code, 1);
  assert.match(missing.stderr, /cannot run no-such-program: command not found/);
  await until("the lock is free", async () => (await cluster.read(1, "report")) === null);
});
