// Sets up, runs the static checks and `node --test`, and prints a last line: `N passed, N failed, N skipped`.
//   npm test                       the static checks and the quick tests; `-- static` or `-- unit` runs one of the two
//   npm run test:slow              all other tests
//   npm test -- protocol T29       the tests in test/protocol, or in files with `protocol` in their path, whose name matches T29
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { root } from "./setup/run.mjs";
import { missingTestTools } from "./setup/test-tools.mjs";
import { setup } from "./setup.mjs";
import { needsPostgres, planStages, selectFiles } from "./test/plan.mjs";
import { endGroupsOnSignals, runGroup } from "./test/process-group.mjs";
import { runStage } from "./test/stage.mjs";
import { findActionlint, findCompose, findConsulClient, findHelm, findPatroni, findPgBouncer, findPyConsul } from "./tools.mjs";

/** @param {string} name */
const bin = (name) => join(root, "node_modules", ".bin", name);
/** @type {Record<string, [string, ...string[]]>} each counts as one test */
const staticChecks = {
  types: [bin("tsc"), "-p", "."],
  "types of the console": [bin("tsc"), "-p", "console"],
  lint: [bin("biome"), "ci", "--colors=off", "."],
  unused: [bin("knip"), "--no-progress"],
  codegen: [process.execPath, join(root, "scripts", "codegen.mjs"), "--check"],
  "regular expressions": [process.execPath, join(root, "scripts", "check-regexps.mjs")],
};

const slow = process.argv.includes("--slow");
const [wanted, pattern] = process.argv.slice(2).filter((word) => word !== "--slow");
const all = readdirSync(join(root, "test"), { recursive: true, encoding: "utf8" }).filter((file) => file.endsWith(".test.ts"));
const files = wanted === "static" ? [] : selectFiles(all.sort(), { slow, wanted });
const checks = wanted === "static" || (wanted === undefined && !slow) ? Object.entries(staticChecks) : [];
if (files.length + checks.length === 0) {
  console.error(`No test file has "${wanted}" in its path. Name a folder of test/, or a part of a file's path.`);
  process.exit(1);
}

// Tests run from the source. But without a build, each `epoxy` that a test starts compiles the source first.
await setup({ withBuild: files.length > 0, stores: slow || files.some(needsPostgres) ? ["redis", "postgres"] : ["redis"] });
endGroupsOnSignals();

const total = { passed: 0, failed: 0, skipped: 0 };
await Promise.all(
  checks.map(async ([name, words]) => {
    const result = (await runGroup(words)) ? "passed" : "failed";
    total[result]++;
    console.log(`${result === "passed" ? "✔" : "✖"} static check: ${name}`);
  }),
);
for (const stage of planStages(files)) {
  const { passed, failed, skipped } = await runStage(stage, pattern);
  total.passed += passed;
  total.failed += failed;
  total.skipped += skipped;
}

const missingPrograms = () =>
  Object.entries({
    pgbouncer: findPgBouncer(),
    patroni: findPatroni(),
    helm: findHelm(),
    actionlint: findActionlint(),
    "docker-compose": findCompose(),
    "py-consul": findPyConsul(),
    consul: findConsulClient("consul"),
    tofu: findConsulClient("tofu"),
    traefik: findConsulClient("traefik"),
  }).flatMap(([name, path]) => (path === null ? name : []));
const missing = slow && total.skipped > 0 ? [...missingTestTools(), ...missingPrograms()] : [];
if (missing.length > 0) console.log(`Tests that need ${missing.join(", ")} are skipped. To install them: npm run setup -- --test-tools`);
console.log(`${total.passed} passed, ${total.failed} failed, ${total.skipped} skipped`);
// A run in which no test passed proves nothing.
process.exitCode = total.failed > 0 || total.passed === 0 ? 1 : 0;
