import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { promisify } from "node:util";
import { noTelemetry } from "../../scripts/tools.mjs";
import { scaled } from "./wait.ts";

/** With an empty cache, Go first compiles its standard library. */
const scriptTimeoutMs = scaled(900_000);

/** A temporary folder, and a function that runs a shell script in it and returns the output. */
export function workFolder(t: TestContext) {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-work-"));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  const run = (script: string): Promise<string> =>
    promisify(execFile)("bash", ["-eo", "pipefail", "-c", script], {
      cwd: folder,
      env: { ...process.env, ...noTelemetry },
      timeout: scriptTimeoutMs,
      signal: t.signal,
    }).then(
      ({ stdout }) => stdout,
      ({ message, stdout }: Error & { stdout: string }) => assert.fail(`${message}\n${stdout}`),
    );
  return { folder, run };
}
