/**
 * `node scripts/audit.mjs`: runs `npm audit` on the packages that a release ships. These are the
 * dependencies, and the development dependencies whose code is bundled into the console. An
 * advisory for a build or test tool does not fail it.
 */
import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { reportCounts } from "./counts.mjs";
import { readOptions } from "./options.mjs";
import { root } from "./setup/run.mjs";

/** A test fails if a bundle has a package that the audit omits. */
const BUNDLED = /^(@codemirror\/|@lezer\/|preact$|uplot$)/;

readOptions(import.meta.url, {});
const manifest = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
for (const name of Object.keys(manifest.devDependencies).filter((each) => BUNDLED.test(each))) {
  manifest.dependencies[name] = manifest.devDependencies[name];
  delete manifest.devDependencies[name];
}

// npm takes the versions from the lock file, and decides from the manifest what to omit.
const folder = mkdtempSync(join(tmpdir(), "epoxy-audit-"));
try {
  writeFileSync(join(folder, "package.json"), JSON.stringify(manifest));
  writeFileSync(join(folder, "package-lock.json"), readFileSync(join(root, "package-lock.json")));
  const { status, error } = spawnSync("npm", ["audit", "--omit=dev", "--prefix", folder], {
    stdio: "inherit",
  });
  if (error !== undefined) throw error;
  reportCounts({ "direct dependencies": Object.keys(manifest.dependencies).length });
  process.exitCode = status ?? 1;
} finally {
  rmSync(folder, { recursive: true, force: true });
}
