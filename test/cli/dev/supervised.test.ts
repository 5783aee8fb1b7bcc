import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { type Died, type ProcessSpec, supervise } from "../../../cli/dev/supervised.ts";
import { createWatchdog } from "../../../cli/dev/watchdog.ts";
import { packageRoot } from "../../../cli/package-root.ts";
import { until } from "../../support/wait.ts";

type Ending = { after(run: () => unknown): void };

function scriptSpec(t: Ending, script: string, graceMs = 2_000): ProcessSpec {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-test-"));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  return {
    name: "stand-in",
    command: process.execPath,
    args: ["-e", script],
    env: process.env,
    logFile: join(folder, "logs", "it.log"),
    graceMs,
  };
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
  } catch {
    return false;
  }
  // An orphan that no process reaps stays in the process table as a zombie.
  return !/^State:\s+Z/m.test(statusOf(pid));
}

function statusOf(pid: number): string {
  try {
    return readFileSync(`/proc/${pid}/status`, "utf8");
  } catch {
    return "";
  }
}

const forever = "setInterval(() => undefined, 1000);";

describe("a supervised process", () => {
  test("is started again a second after it died, and announced", async (t) => {
    const watchdog = createWatchdog();
    const restarted: number[] = [];
    const it = supervise(scriptSpec(t, forever), {
      watchdog,
      restart: true,
      onRestarted: (pid) => restarted.push(pid),
    });
    t.after(async () => {
      await it.stop();
      watchdog.end();
    });
    const first = it.pid() as number;
    const killedMs = performance.now();
    process.kill(first, "SIGKILL");
    await until("it has restarted", () => restarted.length === 1);
    assert.ok(performance.now() - killedMs >= 1_000);
    assert.equal(restarted[0], it.pid());
    assert.notEqual(it.pid(), first);
  });

  test("that is started while its restart is pending runs only once", async (t) => {
    const watchdog = createWatchdog();
    let deaths = 0;
    let restarts = 0;
    const it = supervise(scriptSpec(t, forever), {
      watchdog,
      restart: true,
      onDied: () => deaths++,
      onRestarted: () => restarts++,
    });
    t.after(async () => {
      await it.stop();
      watchdog.end();
    });
    t.mock.timers.enable({ apis: ["setTimeout"] });
    process.kill(it.pid() as number, "SIGKILL");
    while (deaths === 0) await new Promise(setImmediate);
    it.start();
    t.mock.timers.tick(1_000);
    t.mock.timers.reset();
    assert.equal(restarts, 0);
  });

  test("stays down if restarts are disabled", async (t) => {
    const watchdog = createWatchdog();
    t.after(() => watchdog.end());
    const deaths: Died[] = [];
    const it = supervise(scriptSpec(t, 'console.error("a reason"); process.exit(3)'), {
      watchdog,
      restart: false,
      onDied: (died) => deaths.push(died),
    });
    await until("its exit is reported", () => deaths.length === 1);
    await sleep(1_200);
    assert.equal(it.pid(), null);
    assert.deepEqual([deaths[0]?.how, deaths[0]?.tail], ["exit code 3", "a reason"]);
  });

  test("reports ENOENT if its program does not exist", async (t) => {
    const watchdog = createWatchdog();
    t.after(() => watchdog.end());
    const deaths: Died[] = [];
    supervise(
      { ...scriptSpec(t, ""), command: "no-such-program" },
      { watchdog, restart: false, onDied: (died) => deaths.push(died) },
    );
    await until("its exit is reported", () => deaths.length === 1);
    assert.match(deaths[0]?.how ?? "", /ENOENT/);
  });

  test("is killed after the grace period if it ignores SIGTERM", async (t) => {
    const watchdog = createWatchdog();
    t.after(() => watchdog.end());
    const spec = scriptSpec(
      t,
      `process.on("SIGTERM", () => undefined); console.log("deaf"); ${forever}`,
      300,
    );
    const it = supervise(spec, { watchdog, restart: true });
    await until("it ignores SIGTERM", () => readFileSync(spec.logFile, "utf8").includes("deaf"));
    const pid = it.pid() as number;
    await it.stop();
    assert.equal(isAlive(pid), false);
    await sleep(1_200);
    assert.equal(it.pid(), null);
  });
});

test("the watchdog stops the processes and deletes the temporary folder after a kill -9 of their parent", async (t) => {
  const spec = scriptSpec(t, forever);
  const parent = `
    import { createWatchdog } from ${JSON.stringify(join(packageRoot, "cli/dev/watchdog.ts"))};
    import { supervise } from ${JSON.stringify(join(packageRoot, "cli/dev/supervised.ts"))};
    const watchdog = createWatchdog();
    watchdog.add(${JSON.stringify(dirname(spec.logFile))});
    const it = supervise(${JSON.stringify({ ...spec, env: {} })}, { watchdog, restart: true });
    console.log(it.pid());
    ${forever}`;
  const child = spawn(process.execPath, ["--import", "tsx", "--input-type=module", "-e", parent], {
    cwd: packageRoot,
    stdio: ["ignore", "pipe", "inherit"],
  });
  const [chunk] = (await once(child.stdout, "data")) as [Buffer];
  const pid = Number(chunk.toString());
  assert.ok(isAlive(pid) && existsSync(spec.logFile));
  child.kill("SIGKILL");
  await until(
    "the process and its folder are gone",
    () => !isAlive(pid) && !existsSync(dirname(spec.logFile)),
  );
});
