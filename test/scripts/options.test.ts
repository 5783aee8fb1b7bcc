/**
 * Developers' scripts print their usage, and print it again for a wrong option instead of a stack
 * trace.
 */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

const program = fileURLToPath(new URL("../../sim/main.ts", import.meta.url));
const run = (...args: string[]) =>
  spawnSync(process.execPath, ["--import", "tsx", program, ...args], { encoding: "utf8" });

test("--help prints the comment that the program begins with", () => {
  const { status, stdout, stderr } = run("--help");
  assert.deepEqual([status, stderr], [0, ""]);
  assert.match(stdout, /^`npm run sim`: runs simulator seeds.*\n {2}--seeds N /s);
});

test("an unknown option is reported with the help text", () => {
  const { status, stdout, stderr } = run("--seed", "4");
  assert.deepEqual([status, stdout], [2, ""]);
  assert.match(stderr, /^Unknown option '--seed'.*--seeds N /s);
});
