// Sets up, runs the static checks and `node --test`, and prints a last line:
// `N passed, N failed, N skipped`.
//   npm test                          the static checks and the quick tests; `-- static` or
//                                     `-- unit` runs one of the two
//   npm run test:slow                 all other tests; `-- --shard=2/4` runs the second of four
//                                     parts
//   npm test -- protocol T29          the tests in test/protocol, or in files with `protocol` in
//                                     their path, whose name matches T29
//   npm test -- A.test.ts B.test.ts   these files
//   npm test -- --save-durations      copies the durations of earlier runs to test/durations.json,
//                                     and runs nothing
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { reportCounts } from "./counts.mjs";
import { root } from "./setup/run.mjs";
import { setup } from "./setup.mjs";
import { keepDuration, recordedDurations, saveDurations } from "./test/durations.mjs";
import {
  needsPostgres,
  parseSelection,
  pathOf,
  planRun,
  selectFiles,
  selectShard,
} from "./test/plan.mjs";
import { endGroupsOnSignals, runGroup } from "./test/process-group.mjs";
import { runPlan } from "./test/scheduler.mjs";
import { summarize } from "./test/summary.mjs";
import { createWorkFolder, runTestProcess } from "./test/test-process.mjs";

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
const { wanted, pattern } = parseSelection(
  process.argv.slice(2).filter((word) => word !== "--slow" && word !== shard),
);
const all = readdirSync(join(root, "test"), { recursive: true, encoding: "utf8" }).filter((file) =>
  file.endsWith(".test.ts"),
);
if (wanted[0] === "--save-durations") {
  console.log(
    `test/durations.json has the durations of ${saveDurations(all)} of the ${all.length} test files.`,
  );
  process.exit(0);
}

/** @type {import("./test/plan.mjs").Cases} */
const slowCases = JSON.parse(readFileSync(pathOf("slow-cases.json"), "utf8"));
const parts = wanted.length === 0 ? ["unit"] : wanted.filter((part) => part !== "static");
const found = parts.map((part) => selectFiles(all, { slow, wanted: part, slowCases }));
const unknown = parts.find((_, at) => found[at]?.length === 0);
if (unknown !== undefined) {
  console.error(
    `No test file has "${unknown}" in its path. Name a folder of test/, or a part of a file's path.`,
  );
  process.exit(1);
}
const selected = [...new Set(found.flat())].sort();
const durations = recordedDurations();
const files = selectShard(selected, shard?.replace("--shard=", "") ?? "1/1", durations);
if (files === null || (files.length === 0 && selected.length > 0)) {
  console.error(
    `${shard} selects no test file. Give a part and the number of parts, as in --shard=2/4.`,
  );
  process.exit(2);
}
const checks =
  wanted[0] === "static" || (wanted.length === 0 && !slow) ? Object.entries(staticChecks) : [];
const omitted = parts[0] === "unit" && !slow && pattern === undefined ? slowCases : {};

// Tests run from the source. But without a build, each `epoxy` that a test starts compiles the
// source first.
await setup({
  withBuild: files.length > 0,
  stores: slow || files.some(needsPostgres) ? ["redis", "postgres"] : ["redis"],
});
endGroupsOnSignals();

/** @type {import("./test/test-process.mjs").Result[]} */
const reports = await Promise.all(
  checks.map(async ([name, words]) => {
    const succeeded = await runGroup(words);
    console.log(`${succeeded ? "✔" : "✖"} static check: ${name}`);
    return {
      passed: succeeded ? 1 : 0,
      failed: succeeded ? 0 : 1,
      skips: [],
      cases: [],
      files: [],
      ms: 0,
    };
  }),
);
const folder = createWorkFolder();
await runPlan(planRun(files, durations), async (together, placement) => {
  const result = await runTestProcess(together, { ...placement, folder, pattern, omitted });
  if (result.failed === 0 && pattern === undefined) keepDuration(result);
  reports.push(result);
});

const { lines, counts, isPassed } = summarize(reports, process.env);
console.log(lines.join("\n"));
reportCounts(counts);
process.exitCode = isPassed ? 0 : 1;
