/** `epoxy bench` with a cluster of its own: the cluster stops however the command ends. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { portIsTaken } from "../../cli/dev/processes.ts";
import { launcher } from "../../cli/package-root.ts";
import { freeBase, isRunning } from "../support/cluster.ts";
import { eventually, hangTimeoutMs, scaled } from "../support/wait.ts";

const cases: { signal: NodeJS.Signals; isUp: boolean; left: number }[] = [
  { signal: "SIGINT", isUp: true, left: 0 },
  { signal: "SIGTERM", isUp: false, left: 0 },
  { signal: "SIGHUP", isUp: false, left: 0 },
  // No process is left to remove the data.
  { signal: "SIGKILL", isUp: true, left: 1 },
];
for (const { signal, isUp, left } of cases) {
  test(`${signal} ${isUp ? "while it measures" : "before its cluster is up"}`, async (t) => {
    const temporary = mkdtempSync(join(tmpdir(), "epoxy-test-"));
    t.after(() => rmSync(temporary, { recursive: true, force: true }));
    const port = await freeBase();
    const args = [
      "bench",
      "throughput",
      "--datacenters",
      "1",
      "--clients",
      "1",
      "--seconds",
      "300",
      "--port",
      `${port}`,
    ];
    const env = { ...process.env, TMPDIR: temporary };
    const child = spawn(process.execPath, [launcher, ...args], {
      stdio: ["ignore", "ignore", "pipe"],
      env,
    });
    t.after(() => child.kill("SIGKILL"));
    let said = "";
    child.stderr.on("data", (chunk) => (said += chunk));
    const ended = once(child, "exit");
    const state = () =>
      join(
        temporary,
        readdirSync(temporary).find((name) => name.startsWith("epoxy-bench-")) ?? "",
        "dev.json",
      );
    await eventually("the benchmark has started", scaled(100_000), () =>
      isUp ? said.includes("runs: 1") : existsSync(state()),
    );
    const { pid } = JSON.parse(readFileSync(state(), "utf8")) as { pid: number };
    child.kill(signal);
    assert.deepEqual(await ended, signal === "SIGKILL" ? [null, signal] : [1, null]);
    const ports = [port + 1, port + 10, port + 12];
    await eventually(
      "all are gone",
      hangTimeoutMs,
      async () => !isRunning(pid) && !(await Promise.all(ports.map(portIsTaken))).includes(true),
    );
    assert.equal(
      readdirSync(temporary).filter((name) => name.startsWith("epoxy-bench-")).length,
      left,
    );
    assert.doesNotMatch(said, /closed the connection|the cluster to measure/);
  });
}
