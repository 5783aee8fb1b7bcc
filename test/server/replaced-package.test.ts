/** An installation in place, such as `npm install --global`, while a process loads its modules. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cpSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { repository } from "../support/doc-blocks.ts";

const program = `
import { writeFileSync } from "node:fs";
import "./dist/cli/program.js";
writeFileSync("package.json", JSON.stringify({ type: "module", version: "2.0.0" }));
const { openStore } = await import("./dist/server/store/open.js");
for (const url of ["redis://127.0.0.1:1", "postgres://127.0.0.1:1/epoxy"])
  await openStore({ url }).catch((error) => console.log(error.message));
`;

test("a process whose package was replaced while it started opens no store", (t) => {
  const cwd = mkdtempSync(join(tmpdir(), "epoxy-replaced-"));
  t.after(() => rmSync(cwd, { recursive: true, force: true }));
  cpSync(join(repository, "dist"), join(cwd, "dist"), { recursive: true });
  symlinkSync(join(repository, "node_modules"), join(cwd, "node_modules"));
  writeFileSync(join(cwd, "package.json"), JSON.stringify({ type: "module", version: "1.0.0" }));
  writeFileSync(join(cwd, "main.js"), program);
  const { stdout, stderr } = spawnSync(process.execPath, ["main.js"], { cwd, encoding: "utf8" });
  assert.match(stdout, /^(.*from 1\.0\.0 to 2\.0\.0.*start it again\n){2}$/, stdout + stderr);
});
