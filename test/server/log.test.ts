/** A log that cannot be written. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { closeSync, openSync } from "node:fs";
import { test } from "node:test";
import { hangTimeoutMs } from "../support/wait.ts";

test("a full disk drops log lines, and does not crash the process", {
  skip: process.platform !== "linux" && "needs Linux for /dev/full",
}, () => {
  const full = openSync("/dev/full", "w");
  const text = `
    import { createLogger } from "${new URL("../../server/telemetry/log.ts", import.meta.url)}";
    const log = createLogger({ level: "info" });
    for (let i = 0; i < 3; i++) { log.info("a line"); await new Promise((resolve) => setTimeout(resolve, 100)); }
    console.log("alive");
    process.exit(0);`;
  const { stdout, status } = spawnSync(
    process.execPath,
    ["--import", "tsx", "--input-type=module", "-e", text],
    {
      stdio: ["ignore", "pipe", full],
      encoding: "utf8",
      timeout: hangTimeoutMs,
      killSignal: "SIGKILL",
    },
  );
  closeSync(full);
  assert.deepEqual([status, stdout], [0, "alive\n"]);
});
