/** A backup that is ended by a signal leaves no file behind. */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { launcher } from "../../cli/package-root.ts";
import { eventually, scaled } from "../support/wait.ts";
import { begin } from "./partial-backup.ts";

for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
  test(`${signal} during a backup deletes the partial file`, async (t) => {
    const { folder, args } = await begin(t, () => undefined);
    const child = spawn(process.execPath, [launcher, ...args], { stdio: "ignore" });
    const ended = once(child, "exit");
    await eventually("it writes", scaled(30_000), () => readdirSync(folder).length === 1);
    for (const part of readdirSync(folder))
      assert.equal(statSync(join(folder, part)).mode & 0o777, 0o600);
    child.kill(signal);
    assert.deepEqual(await ended, [null, signal]);
    assert.deepEqual(readdirSync(folder), []);
  });
}
