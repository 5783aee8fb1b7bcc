/** Checks every shell script of the checkout with ShellCheck. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { root } from "../../scripts/setup/run.mjs";
import { findShellCheck } from "../../scripts/tools.mjs";
import { checkoutFiles } from "../support/checkout-files.ts";

const shellcheck = findShellCheck();

test("ShellCheck accepts every shell script", {
  skip: shellcheck === null && "ShellCheck is missing: npm run setup -- --test-tools installs it",
}, async (t) => {
  const files = checkoutFiles();
  assert.ok(files.includes(".ci/run"));
  for (const path of files) {
    const hasShebang = /^#!.*\b(ba|da)?sh\b/.test(readFileSync(join(root, path), "latin1"));
    if (!hasShebang && !path.endsWith(".sh")) continue;
    // The scripts of deploy/ have no shebang, and are run with `sh`.
    const dialect = hasShebang ? [] : ["--shell=sh"];
    await t.test(path, () => {
      // SC2017 is about the remainder of a division, which is one byte of Valkey's memory here.
      const args = ["--norc", "--exclude=SC2017", ...dialect, path];
      const { status, stdout, stderr } = spawnSync(shellcheck, args, {
        cwd: root,
        encoding: "utf8",
      });
      assert.equal(status, 0, stdout + stderr);
    });
  }
});
