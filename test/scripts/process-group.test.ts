/** Terminating `npm test` terminates all its child processes, and lets them shut down cleanly. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { type TestContext, test } from "node:test";
import { isRunning } from "../support/cluster.ts";
import { eventually, hangTimeoutMs } from "../support/wait.ts";

const root = new URL("../../", import.meta.url);

function newFolder(t: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-groups-"));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

/** Writes its pid to a file, and another file after a graceful shutdown. */
const orderly = (name: string) => `
  const { writeFileSync } = require("node:fs");
  process.once("SIGTERM", () => setTimeout(() => { writeFileSync("${name}.ended", ""); process.exit(0); }, 300));
  setTimeout(() => process.exit(1), 600_000);
  writeFileSync("${name}.pid", String(process.pid));
`;

function pidsIn(folder: string): number[] {
  const files = readdirSync(folder).filter((name) => name.endsWith(".pid"));
  return files
    .map((name) => Number(readFileSync(join(folder, name), "utf8")))
    .filter((pid) => pid > 0);
}

for (const [signal, code] of [
  ["SIGTERM", 143],
  ["SIGINT", 130],
] as const) {
  test(`${signal} shuts down every process group, including the processes that a suite started`, async (t) => {
    const folder = newFolder(t);
    // Two suites at once, each with a process below it.
    for (const name of ["a", "b"]) {
      writeFileSync(join(folder, `${name}.cjs`), `process.chdir(__dirname); ${orderly(name)}`);
      writeFileSync(
        join(folder, `suite-${name}.cjs`),
        `require("node:child_process").spawn(process.execPath, [require("node:path").join(__dirname, "${name}.cjs")]);`,
      );
    }
    const program = `
      import { endGroupsOnSignals, runGroup } from "${new URL("scripts/test/process-group.mjs", root).href}";
      endGroupsOnSignals();
      const suites = ["a", "b"].map((name) => [process.execPath, \`${folder}/suite-\${name}.cjs\`]);
      await Promise.all(suites.map((words) => runGroup(words)));
      console.log("goes on");
    `;
    const child = spawn(process.execPath, ["--input-type=module", "--eval", program], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    let said = "";
    child.stdout.on("data", (chunk: Buffer) => (said += chunk));
    await eventually("both are up", hangTimeoutMs, async () => pidsIn(folder).length === 2);
    const pids = pidsIn(folder);
    t.after(() => {
      for (const pid of pids.filter(isRunning)) process.kill(pid, "SIGKILL");
    });
    // Twice at once, as a terminal and npm do.
    for (const _ of "12") child.kill(signal);
    const [exitCode] = await once(child, "exit");
    assert.deepEqual(pids.filter(isRunning), []);
    assert.ok(
      existsSync(join(folder, "a.ended")) && existsSync(join(folder, "b.ended")),
      "they were not let end in order",
    );
    assert.deepEqual([exitCode, said], [code, ""]);
  });
}

for (const [script, file] of [
  ["test", "scripts/test.mjs"],
  ["demo", "scripts/demo.mjs"],
  ["dev", "scripts/start.mjs"],
  ["start", "scripts/start.mjs"],
] as const)
  test(`a signal to npm reaches what \`npm run ${script}\` runs, and not only the shell between`, (t) =>
    signalled(t, script, file));

async function signalled(t: TestContext, script: string, file: string): Promise<void> {
  const folder = newFolder(t);
  cpSync(new URL("package.json", root), join(folder, "package.json"));
  mkdirSync(dirname(join(folder, file)));
  writeFileSync(
    join(folder, file),
    `import { createRequire } from "node:module"; const require = createRequire(import.meta.url); ${orderly("test")}`,
  );
  const npm = spawn("npm", ["run", script], { cwd: folder, stdio: "ignore" });
  await eventually("it is up", hangTimeoutMs, async () => pidsIn(folder).length === 1);
  const pids = pidsIn(folder);
  t.after(() => {
    for (const pid of pids.filter(isRunning)) process.kill(pid, "SIGKILL");
  });
  npm.kill("SIGTERM");
  await once(npm, "exit");
  await eventually("it has ended", hangTimeoutMs, async () => !pids.some(isRunning));
}
