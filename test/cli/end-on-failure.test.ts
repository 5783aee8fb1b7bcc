/** What a process prints when it ends with an unexpected error. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "node:test";

test("an error without a stack is printed with its message", () => {
  const script = `
    const { endOnFailure } = await import(${JSON.stringify(new URL("../../cli/commands/end-on-failure.ts", import.meta.url))});
    await endOnFailure(() => Promise.reject(Object.assign(new Error("no such namespace"), { stack: undefined })));`;
  const { status, stderr } = spawnSync(
    process.execPath,
    ["--import", "tsx", "--input-type=module", "-e", script],
    { encoding: "utf8" },
  );
  assert.equal(status, 1);
  assert.match(stderr, /^epoxy: Error: no such namespace$/m);
});
