// `node scripts/test-postgres.mjs 18`, in the release step `postgres`: runs the tests of PostgreSQL
// with this major version. If the machine lacks it, it comes from conda-forge.
import { existsSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { handOver } from "./run-after-setup.mjs";
import { findCondaManager, installFromConda } from "./setup/conda.mjs";
import { postgres } from "./setup/programs.mjs";
import { createProgress } from "./setup/progress.mjs";
import { root } from "./setup/run.mjs";
import { findPostgres, outputOf, postgresCacheFolder } from "./tools.mjs";

const [major = ""] = process.argv.slice(2);
const cached = join(postgresCacheFolder(), `postgres-${major}`);
if (!/^\d+$/.test(major))
  fail("give a major version of PostgreSQL, as in node scripts/test-postgres.mjs 18");
const bin = findPostgres(Number(major)) ?? cached;
if (!existsSync(bin)) {
  const manager =
    findCondaManager() ??
    fail(`install PostgreSQL ${major}, or micromamba, with which it is taken from conda-forge`);
  const job = { progress: createProgress(process.stderr), signal: new AbortController().signal };
  // No program is linked into the cache's folder of programs, so other commands keep their version.
  const installed = await installFromConda(job, manager, [
    { ...postgres, files: [], conda: `postgresql=${major}` },
  ]);
  rmSync(cached, { force: true });
  symlinkSync(installed, cached);
}
console.log(`test-postgres  ${outputOf(join(bin, "postgres"), "--version")}`);
// A part of a path, because "postgres" would select only the folder of that name.
handOver([process.execPath, join(root, "scripts", "test.mjs"), "--slow", "postgre"], {
  ...process.env,
  EPOXY_POSTGRES_BIN: bin,
});

/**
 * @param {string} message
 * @returns {never}
 */
function fail(message) {
  console.error(`test-postgres: ${message}`);
  process.exit(2);
}
