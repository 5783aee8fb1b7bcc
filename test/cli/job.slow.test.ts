/**
 * Which processes belong to the command of `epoxy lock`, and how its guard kills them. The source
 * `ps` is that of macOS, where `env -i` stands in for an environment that the system hides.
 */
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, type TestContext, test } from "node:test";
import { startJob } from "../../cli/job/job.ts";
import { listProcesses } from "../../cli/job/process-table.ts";
import { packageRoot } from "../../cli/package-root.ts";
import { hangTimeoutMs, until } from "../support/wait.ts";

const hasScript =
  spawnSync("script", ["--version"], { encoding: "utf8" }).stdout?.includes("util-linux") === true;
const isAlive = (pid: number) => listProcesses().some((each) => each.pid === pid);
/** One that the guard has only stopped is still listed, and must not pass for spared. */
const isRunning = (pid: number) => /\) [RSD] /.test(readFileSync(`/proc/${pid}/stat`, "latin1"));

/** All loops end when the test's folder is removed, so a failed test leaves no process behind. */
const scripts = {
  "loop.sh": `trap '' HUP TERM; echo "$1 $$."; while [ -e loop.sh ]; do sleep 0.2; done`,
  /** `timeout` starts a process group, and `setsid` a session. */
  "tree.sh": `env -i timeout 600 sh loop.sh worker & setsid sh loop.sh daemon & wait`,
  "orphans.sh": `(sh loop.sh orphan &); . ./tree.sh`,
};

function newFolder(t: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-job-"));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

/** The runner shares its process group with a bystander, as it does in a script. */
function start(t: TestContext, atTerminal: boolean, words: string) {
  const cwd = newFolder(t);
  for (const [name, text] of Object.entries(scripts)) writeFileSync(join(cwd, name), `${text}\n`);
  const line = `sh loop.sh bystander & "$NODE" --import "$TSX" "$PROGRAM" ${words}; wait`;
  const [program, ...args] = atTerminal
    ? ["script", "-qec", line, "/dev/null"]
    : ["sh", "-c", line];
  const env = {
    ...process.env,
    SHELL: "/bin/sh",
    NODE: process.execPath,
    TSX: import.meta.resolve("tsx"),
    PROGRAM: join(packageRoot, "test", "cli", "job-program.ts"),
  };
  const child = spawn(program, args, { cwd, env, detached: true });
  t.after(() => child.kill("SIGKILL"));
  let output = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (text) => (output += text));
  const prints = async (pattern: RegExp): Promise<number> => {
    await until(`it prints ${pattern}`, () => pattern.test(output), hangTimeoutMs).catch((error) =>
      assert.fail(`${error}\n${output}`),
    );
    return Number(pattern.exec(output)?.[1]);
  };
  const pidOf = (name: string) => prints(new RegExp(`${name} (\\d+)\\.`));
  return { prints, pidOf };
}

/** The guard has done all that it will do once it has exited. */
async function killRunner(runner: number): Promise<void> {
  const children = listProcesses().filter(({ parent }) => parent === runner);
  process.kill(runner, "SIGKILL");
  await until(
    "the guard and the command are gone",
    () => !children.some(({ pid }) => isAlive(pid)),
  );
}

for (const atTerminal of [false, true]) {
  const skip =
    (process.platform !== "linux" && "needs Linux") ||
    (atTerminal && !hasScript && "needs script of util-linux");
  describe(atTerminal ? "at a terminal" : "without a terminal", { skip }, () => {
    for (const source of ["proc", "ps"])
      test(`with ${source}, SIGKILL ends all groups and orphans, but no other process`, async (t) => {
        const { pidOf } = start(t, atTerminal, `${source} lives sh orphans.sh`);
        const [runner, worker, orphan, daemon, bystander] = await Promise.all(
          ["runner", "worker", "orphan", "daemon", "bystander"].map(pidOf),
        );
        await killRunner(runner);
        await until("the worker and the orphan are gone", () => ![worker, orphan].some(isAlive));
        assert.deepEqual([daemon, bystander].map(isRunning), [true, true]);
      });

    test("with ps, another group that a signal has orphaned is awaited and guarded", async (t) => {
      const { pidOf, prints } = start(t, atTerminal, "ps lives sh tree.sh");
      const [runner, worker, daemon] = await Promise.all(["runner", "worker", "daemon"].map(pidOf));
      process.kill(runner, "SIGTERM");
      await prints(new RegExp(`waiting for .*\\b${worker}\\b`));
      await killRunner(runner);
      await until("the worker is gone", () => !isAlive(worker));
      assert.ok(isRunning(daemon));
    });

    test("SIGKILL during the start ends a command that clears its environment", async (t) => {
      const { pidOf } = start(t, atTerminal, "proc dies env -i sh loop.sh starting");
      const worker = await pidOf("worker");
      await until("the command is gone", () => !isAlive(worker));
    });
  });
}

const run = (command: readonly string[], env = process.env) =>
  startJob(command, { env, stdio: ["ignore", "inherit", "inherit"], onLeftovers: null }).done;

test("the command gets exactly its arguments and variables, which a shell would change", async (t) => {
  const file = join(newFolder(t), "seen");
  const env = {
    "-first": "#1",
    "db.url": "a b\n'c' \\t $HOME",
    "BASH_FUNC_f%%": "() { echo; }",
    IFS: "x",
    PWD: "/nowhere",
    EMPTY: "",
  };
  const args = ["", "a=b", "-i", "$0 *"];
  const save = `fs.writeFileSync(process.argv[1], JSON.stringify([process.argv.slice(2), process.env]))`;
  assert.equal(await run([process.execPath, "-e", save, file, ...args], env), 0);
  const [seenArgs, seenEnv] = JSON.parse(readFileSync(file, "utf8"));
  const given = Object.entries(seenEnv).filter(([name]) => !/^(_EPOXY_LOCK_|__CF_)/.test(name));
  assert.deepEqual([seenArgs, Object.fromEntries(given)], [args, env]);
});

test("a command starts with the largest variable, and with very many variables", async () => {
  // Linux limits each argument and each variable to 128 KiB, with its name and a final zero.
  const largest = { BIG: "x".repeat(128 * 1024 - "BIG=".length - 1) };
  const many = Object.fromEntries(Array.from({ length: 16_000 }, (_, at) => [`S${at}`, "1"]));
  for (const env of [largest, many]) assert.equal(await run(["true"], env), 0);
});

test("a command that cannot start is an error, and its own exit code 127 is not", async (t) => {
  const folder = newFolder(t);
  const script = (name: string, text: string, mode = 0o755) => {
    writeFileSync(join(folder, name), text, { mode });
    return [join(folder, name)];
  };
  await assert.rejects(run(["no-such-program"]), /command not found/);
  await assert.rejects(run(script("crlf", "#!/bin/sh\r\n")), /command not found/);
  await assert.rejects(run(script("plain", "#!/bin/sh\n", 0o644)), /permission denied/);
  assert.equal(await run(script("day=1", '#!/bin/sh\ntouch "$0.ran"; exit 127')), 127);
  assert.ok(existsSync(join(folder, "day=1.ran")));
  assert.equal(await run(["sh", "-c", "exit 127"]), 127);
});
