/** Adds a method to a copy of the client, and compiles the programs of earlier releases with it. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { repository } from "../support/doc-blocks.ts";

const PROGRAMS = [
  "test/types/program-of-0-3-0.ts",
  "test/types/program-of-0-4-0.ts",
  "test/types/program-of-0-5-0.ts",
];
const COPIED = [
  "package.json",
  "tsconfig.json",
  "lib",
  "epoxy-client/src",
  "protocol",
  ...PROGRAMS,
];
const CALLER = `
  import { createClient } from "./epoxy-client/src/client.ts";
  const client = createClient({ endpoints: [] });
  export const result: Promise<number> = client.experiment("key");
  // @ts-expect-error The method has its types.
  void client.experiment(7);
`;

test("a new method can be called without a check, and breaks no program of an earlier release", (t) => {
  const copy = mkdtempSync(join(tmpdir(), "epoxy-new-method-"));
  t.after(() => rmSync(copy, { recursive: true }));
  for (const name of COPIED) cpSync(join(repository, name), join(copy, name), { recursive: true });
  symlinkSync(join(repository, "node_modules"), join(copy, "node_modules"));
  const assemble = join(copy, "epoxy-client/src/assemble.ts");
  const added = "$& experiment: async (key: string) => key.length,";
  writeFileSync(assemble, readFileSync(assemble, "utf8").replace("const client = {", added));
  writeFileSync(join(copy, "caller.ts"), CALLER);
  writeFileSync(
    join(copy, "check.json"),
    JSON.stringify({ extends: "./tsconfig.json", files: [...PROGRAMS, "caller.ts"], include: [] }),
  );

  const tsc = join(repository, "node_modules/typescript/bin/tsc");
  const { status, stdout } = spawnSync(process.execPath, [tsc, "-p", "check.json"], {
    cwd: copy,
    encoding: "utf8",
  });
  assert.equal(status, 0, stdout);
});
