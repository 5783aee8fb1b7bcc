/**
 * Adds a kind of command to a copy of the source, and expects a type error in each file that must
 * handle it.
 */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { repository } from "../support/doc-blocks.ts";

const MUST_CHANGE = [
  "proposals/idempotency/fingerprint.ts",
  "proposals/write/space-priority.ts",
  "protocol/conflict.ts",
  "protocol/state-machine.ts",
  "protocol/value.ts",
  "protocol/wire/v1-values.ts",
  "protocol/wire/weight.ts",
  "server/routes/audit-commands.ts",
  "server/routes/command-permissions.ts",
  "server/routes/commands.ts",
  "server/routes/schemas/proposals.ts",
  "sim/clients.ts",
  "sim/linearizable.ts",
];
const COPIED = [
  "package.json",
  "tsconfig.json",
  "activities",
  "admin",
  "lib/dns",
  "lib/retry",
  "lib/input",
  "proposals",
  "protocol",
  "scripts",
  "server",
  "sim",
  "store",
  "workflows",
];

test("the compiler names every file that a new kind of command needs", (t) => {
  const copy = mkdtempSync(join(tmpdir(), "epoxy-new-command-"));
  t.after(() => rmSync(copy, { recursive: true }));
  for (const name of COPIED) cpSync(join(repository, name), join(copy, name), { recursive: true });
  symlinkSync(join(repository, "node_modules"), join(copy, "node_modules"));
  const types = join(copy, "protocol/types.ts");
  const added = '$& | { readonly kind: "experiment"; readonly key: Key; readonly value: Bytes }';
  writeFileSync(types, readFileSync(types, "utf8").replace("export type SimpleCommand =", added));
  // The last file adds fields to the types of Fastify.
  const files = [...MUST_CHANGE, "server/http/slow-requests.ts"];
  writeFileSync(
    join(copy, "check.json"),
    JSON.stringify({ extends: "./tsconfig.json", files, include: [] }),
  );

  const tsc = join(repository, "node_modules/typescript/bin/tsc");
  const { stdout } = spawnSync(process.execPath, [tsc, "-p", "check.json"], {
    cwd: copy,
    encoding: "utf8",
  });
  const named = new Set(stdout.match(/^[^\s(]+(?=\(\d+,\d+\): error)/gm));
  assert.deepEqual([...named].sort(), MUST_CHANGE, stdout);
});
