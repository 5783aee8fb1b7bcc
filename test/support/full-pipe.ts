/** A pipe that is full, and whose reader never reads. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { closeSync, constants, openSync, writeSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { temporaryFolder } from "./dev-process.ts";

/** @returns a descriptor for a child's `stdio`. Like that of a shell's pipe, it blocks. */
export function fullPipe(t: TestContext): number {
  const path = join(temporaryFolder(t), "pipe");
  execFileSync("mkfifo", [path]);
  const reader = openSync(path, constants.O_RDWR | constants.O_NONBLOCK);
  assert.throws(
    () => {
      for (;;) writeSync(reader, Buffer.alloc(4_096));
    },
    { code: "EAGAIN" },
  );
  const writer = openSync(path, "w");
  t.after(() => [reader, writer].forEach(closeSync));
  return writer;
}
