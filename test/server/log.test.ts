/** The log of a real process: its format, and destinations that are full, slow or closed. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, openSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { temporaryFolder } from "../support/dev-process.ts";
import { fullPipe } from "../support/full-pipe.ts";
import { hangTimeoutMs } from "../support/wait.ts";

const source = (path: string) => JSON.stringify(new URL(`../../${path}`, import.meta.url));
const numbered = (count: number) =>
  `for (let i = 0; i < ${count}; i++) log.info({ i, text: "é".repeat(i % 50 ? 200 : 5000) });`;

function run(script: string, stderr: number | "pipe", stdout: number | "pipe" = "pipe") {
  const program = `
    import { setTimeout as sleep } from "node:timers/promises";
    import { createLogger } from ${source("server/telemetry/log.ts")};
    const log = createLogger({ level: "info" });
    ${script}`;
  const child = spawn(process.execPath, ["--import", "tsx", "--input-type=module", "-e", program], {
    stdio: ["ignore", stdout, stderr],
    timeout: hangTimeoutMs,
    killSignal: "SIGKILL",
  });
  return { child, code: once(child, "exit").then(([code]) => code) };
}

function opened(t: TestContext, path: string): number {
  const fd = openSync(path, "w");
  t.after(() => closeSync(fd));
  return fd;
}

const parsed = (log: string) =>
  log
    .trimEnd()
    .split("\n")
    .map((line) => JSON.parse(line));
const upTo = (length: number) => Array.from({ length }, (_, i) => i);

test("a full disk drops log lines, and the process goes on and exits", {
  skip: process.platform !== "linux" && "needs Linux for /dev/full",
}, async (t) => {
  const full = opened(t, "/dev/full");
  for (const wait of ["", "await sleep(100);"])
    assert.equal(await run(`${numbered(100)} ${wait} process.exit(70)`, full).code, 70);
});

test("a process goes on after the reader of its log has gone", async () => {
  const { child, code } = run(`${numbered(100)} await sleep(100); process.exit(70)`, "pipe");
  child.stderr.destroy();
  assert.equal(await code, 70);
});

test("a process exits while nobody reads its log", { concurrency: true }, async (t) => {
  const endings = {
    "at a fail-stop": ["process.exit(70)", 70],
    "when it has no more work": ["", 0],
    "after a failure": [
      `const { endOnFailure } = await import(${source("cli/commands/end-on-failure.ts")});
      setInterval(() => {}, 1000);
      await endOnFailure(() => Promise.reject(new Error("a failure")));`,
      1,
    ],
    "with an audit line waiting, after a child has made the pipe block": [
      `const { stdoutSink } = await import(${source("server/telemetry/audit-sink.ts")});
      const { spawnSync } = await import("node:child_process");
      for (const act of [() => stdoutSink().append(Buffer.from("a line")), () => log.info("more")]) {
        spawnSync("true", { stdio: "inherit" });
        act();
        await sleep(100);
      }
      process.exit(70);`,
      70,
    ],
  };
  await Promise.all(
    Object.entries(endings).map(([name, [ending, expected]]) =>
      t.test(name, async (t) => {
        const pipe = fullPipe(t);
        const { code } = run(`${numbered(100)} await sleep(100); ${ending}`, pipe, pipe);
        assert.equal(await code, expected);
      }),
    ),
  );
});

test("a slow reader gets every line of a process that exits, whole and in order", async () => {
  const script = `${numbered(2_000)} await sleep(50); console.log("exits"); process.exit(70)`;
  const { child, code } = run(script, "pipe");
  // Node.js would discard the output of a child that exits before anybody listens.
  child.stderr.setEncoding("utf8").on("readable", () => {});
  await once(child.stdout, "data");
  let log = "";
  for await (const chunk of child.stderr) log += await sleep(10, chunk);
  assert.deepEqual([await code, parsed(log).map(({ i }) => i)], [70, upTo(2_000)]);
});

test("a file gets every line of a process that exits", async (t) => {
  const path = join(temporaryFolder(t), "log");
  const script = `${numbered(500)} await sleep(1); log.info({ i: 500 }); process.exit(70)`;
  assert.equal(await run(script, opened(t, path)).code, 70);
  const numbers = parsed(readFileSync(path, "utf8")).map(({ i }) => i);
  assert.deepEqual(
    numbers.sort((a, b) => a - b),
    upTo(501),
  );
});

test("a worker logs the warnings of Temporal's native core as JSON, up to its exit", async () => {
  const script = `
    import { createServer } from "node:http2";
    import { once } from "node:events";
    import { NativeConnection, Runtime } from "@temporalio/worker";
    import { startWorker } from ${source("server/temporal/worker.ts")};
    import { temporalSettings } from ${source("server/components.ts")};
    import { loadSettings } from ${source("server/settings/settings.ts")};
    const settings = temporalSettings(loadSettings({ flags: { temporal: "127.0.0.1:1" }, environment: {} }));
    await startWorker({ settings, log, signal: AbortSignal.abort() });
    // The core warns of a call that it has retried several times.
    let calls = 0;
    const temporal = createServer((request, response) => {
      const isUp = request.url.endsWith("GetSystemInfo") || ++calls > 6;
      response.setHeader("content-type", "application/grpc");
      response.addTrailers({ "grpc-status": isUp ? 0 : 14 });
      response.end(Buffer.alloc(isUp ? 5 : 0));
    }).listen(0, "127.0.0.1");
    await once(temporal, "listening");
    const connection = await NativeConnection.connect({ address: "127.0.0.1:" + temporal.address().port });
    await connection.workflowService.describeNamespace({ namespace: "default" });
    Runtime.instance().logger.info("only for debugging");
    Runtime.instance().logger.error("the last line");
    process.exit(0);`;
  const { child, code } = run(script, "pipe");
  const lines = parsed(await text(child.stderr));
  assert.equal(await code, 0);
  assert.ok(lines.some(({ level, sdkComponent }) => level === 40 && sdkComponent === "core"));
  assert.deepEqual(
    lines.filter(({ level }) => level !== 40).map(({ msg }) => msg),
    ["the last line"],
  );
});
