// Sets up, runs the static checks and `node --test`, and prints a last line: `N passed, N failed, N skipped`.
//   npm test                       the static checks and the quick tests; `-- static` or `-- unit` runs one of the two
//   npm run test:slow              all other tests; `-- --shard=2/4` runs the second of four parts
//   npm test -- protocol T29       the tests in test/protocol, or in files with `protocol` in their path, whose name matches T29
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { reportCounts } from "./counts.mjs";
import { root } from "./setup/run.mjs";
import { setup } from "./setup.mjs";
import { needsPostgres, planStages, selectFiles, selectShard } from "./test/plan.mjs";
import { endGroupsOnSignals, runGroup } from "./test/process-group.mjs";
import { runStage } from "./test/stage.mjs";
import { summarize } from "./test/summary.mjs";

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
const shard = process.argv.find((word) => word.startsWith("--shard"));
const [wanted, pattern] = process.argv.slice(2).filter((word) => word !== "--slow" && word !== shard);
const all = readdirSync(join(root, "test"), { recursive: true, encoding: "utf8" }).filter((file) => file.endsWith(".test.ts"));
const selected = wanted === "static" ? [] : selectFiles(all.sort(), { slow, wanted });
const files = selectShard(selected, shard?.replace("--shard=", "") ?? "1/1");
if (files === null || (files.length === 0 && selected.length > 0)) {
  console.error(`${shard} selects no test file. Give a part and the number of parts, as in --shard=2/4.`);
  process.exit(2);
}
const checks = wanted === "static" || (wanted === undefined && !slow) ? Object.entries(staticChecks) : [];
if (files.length + checks.length === 0) {
  console.error(`No test file has "${wanted}" in its path. Name a folder of test/, or a part of a file's path.`);
  process.exit(1);
}

// Tests run from the source. But without a build, each `epoxy` that a test starts compiles the source first.
await setup({ withBuild: files.length > 0, stores: slow || files.some(needsPostgres) ? ["redis", "postgres"] : ["redis"] });
endGroupsOnSignals();

/** @type {import("./test/reporter.mjs").Report[]} */
const reports = await Promise.all(
  checks.map(async ([name, words]) => {
    const succeeded = await runGroup(words);
    console.log(`${succeeded ? "✔" : "✖"} static check: ${name}`);
    return { passed: succeeded ? 1 : 0, failed: succeeded ? 0 : 1, skips: [], durations: [] };
  }),
);
for (const stage of planStages(files)) reports.push(await runStage(stage, pattern));

const { lines, counts, isPassed } = summarize(reports, process.env);
console.log(lines.join("\n"));
reportCounts(counts);
process.exitCode = isPassed ? 0 : 1;
