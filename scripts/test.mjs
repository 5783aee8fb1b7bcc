// Runs the set-up and every suite, and prints a last line: `N passed, N failed, N skipped`. Plain Node.
//   npm test                       everything
//   npm test -- unit               a suite (static, unit, or a folder of test/)
//   npm test -- protocol T29       the tests in files with `protocol` in their path whose name matches T29
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { addCounts, emptyCounts, exitCodeOf, summaryLine } from "./counts.mjs";
import { endGroupsOnSignals, runGroup } from "./process-group.mjs";
import { SetupError, setup } from "./setup.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));
const bin = (name) => join(root, "node_modules", ".bin", name);

/**
 * Suites that start processes or take long, the longest first. They run after the others, two suites at a time, because their tests wait
 * most of the time. Those that are `patient` know no real time. They run beside all others, and get only the time of the processors that
 * nothing else needs, which may be little for long. One that is `last` keeps both processors busy, so it runs alone at the end.
 */
const heavy = [
  { name: "cluster", minutesMax: 40, concurrency: 2 },
  { name: "workflows", minutesMax: 15, concurrency: 1 },
  { name: "browser", minutesMax: 15, concurrency: 1 },
  { name: "torture", minutesMax: 15, concurrency: 1 },
  { name: "limits", minutesMax: 15, concurrency: 1, last: true },
  { name: "sim", minutesMax: 90, concurrency: 1, patient: true },
  { name: "explore", minutesMax: 90, concurrency: 1, patient: true },
  { name: "scenarios", minutesMax: 90, concurrency: 1, patient: true },
];
/** Every other folder of test/ belongs to `unit`, so that a new folder is never left out. Half of its files mostly wait for timeouts. */
const unit = { minutesMax: 20, concurrency: 4 };

/** The time limit for one process of `unit`. A file of another suite may take the time of its whole suite, except the last half minute. */
const unitProcessMinutesMax = 8;

/** Loading the modules that these folders test takes longer than most of their tests, so several files share a process. */
const sharing = { folders: ["client", "proposals", "protocol", "server"], filesMax: 8 };
/** Replaces a module for its whole process. */
const alone = ["server/peer-versions.test.ts"];

/** The suites of a run. `files` are paths below test/. */
export function planSuites(files) {
  const folderOf = (file) => (file.includes("/") ? file.slice(0, file.indexOf("/")) : "");
  const heavyNames = new Set(heavy.map(({ name }) => name));
  return [
    { name: "unit", ...unit, files: files.filter((file) => !heavyNames.has(folderOf(file))) },
    ...heavy.map((suite) => ({ ...suite, files: files.filter((file) => folderOf(file) === suite.name) })),
  ].filter((suite) => suite.files.length > 0);
}

/** The files of each process, as paths below test/. */
export function planProcesses(files) {
  const processes = files.filter((file) => !sharing.folders.includes(dirname(file)) || alone.includes(file)).map((file) => [file]);
  for (const folder of sharing.folders) {
    const together = files.filter((file) => dirname(file) === folder && !alone.includes(file));
    const count = Math.ceil(together.length / sharing.filesMax);
    for (let at = 0; at < count; at++) processes.push(together.filter((_, i) => i % count === at));
  }
  return processes;
}

/** Selects the suite with the name `wanted`, or every file with `wanted` in its path if there is no such suite. */
export function selectSuites(suites, wanted) {
  if (wanted === null) return suites;
  const named = suites.filter(({ name }) => name === wanted);
  if (named.length > 0) return named;
  const part = wanted.replace(/^(\.\/)?test\//, "");
  return suites
    .map((suite) => ({ ...suite, files: suite.files.filter((file) => file.includes(part)) }))
    .filter(({ files }) => files.length > 0);
}

async function main([wanted = null, pattern = null]) {
  endGroupsOnSignals();
  let total = emptyCounts();
  const suites = wanted === "static" ? [] : selectSuites(planSuites(testFiles()), wanted);
  // Tests run from the sources. But without a build, each `epoxy` that a test starts compiles the sources first.
  const withBuild = suites.some(({ name, files }) => name !== "unit" || files.some((file) => file.startsWith("cli/")));
  try {
    const withProxies = suites.some(({ files }) => files.includes("server/proxies.test.ts"));
    await setup({ withBuild, withBrowser: suites.some(({ name }) => name === "browser"), withProxies });
  } catch (error) {
    if (!(error instanceof SetupError)) throw error;
    console.log(`setup  failed    ${error.message}`);
    total = addCounts(total, { ...emptyCounts(), failed: 1 });
  }
  if (existsSync(join(root, "node_modules"))) {
    const count = async (running) => {
      const counts = await running;
      total = addCounts(total, counts);
    };
    const runAll = async (left) => {
      for (let suite = left.shift(); suite !== undefined; suite = left.shift()) await count(runSuite(suite, pattern));
    };
    const patient = runAll(suites.filter((suite) => suite.patient));
    const left = suites.filter((suite) => !suite.patient && !suite.last);
    if (wanted === null || wanted === "static") for (const check of staticChecks()) await count(runCheck(check));
    if (left[0]?.name === "unit") await count(runSuite(left.shift(), pattern));
    await Promise.all([patient, runAll(left), runAll(left)]);
    await runAll(suites.filter((suite) => suite.last));
  }
  process.exitCode = exitCodeOf(total);
  console.log(summaryLine(total));
}

function testFiles() {
  const files = readdirSync(join(root, "test"), { recursive: true }).map((file) => `${file}`.replaceAll("\\", "/"));
  return files.filter((file) => file.endsWith(".test.ts")).sort();
}

/** The static checks. Each counts as one test. */
function staticChecks() {
  return [
    { name: "types", words: [bin("tsc"), "-p", "."] },
    { name: "style", words: [bin("biome"), "ci", "--colors=off", "."] },
    { name: "unused", words: [bin("knip"), "--no-progress"] },
    { name: "codegen", words: [process.execPath, join(root, "scripts", "codegen.mjs"), "--check"] },
  ];
}

async function runCheck({ name, words }) {
  const startedMs = Date.now();
  const { code, output } = await runGroup(words, { minutesMax: 2, quiet: true });
  console.log(`static ${name}: ${code === 0 ? "passed" : "FAILED"} (${secondsSince(startedMs)})`);
  if (code !== 0) console.log(output.slice(-20_000).replaceAll(/^/gm, "    "));
  return { ...emptyCounts(), [code === 0 ? "passed" : "failed"]: 1 };
}

async function runSuite({ name, files, concurrency, minutesMax, patient }, pattern) {
  const startedMs = Date.now();
  console.log(`${name}: ${files.length} files`);
  const folder = mkdtempSync(join(tmpdir(), "epoxy-test-"));
  const results = join(folder, "results");
  writeFileSync(results, "");
  const loaded = ["typescript.mjs", "fast-promises.mjs"].map((name) => `--import=${new URL(name, import.meta.url).href}`);
  const words = [process.execPath, ...loaded, "--test", `--test-concurrency=${concurrency}`];
  // If a file does not end, for example because of an open handle, only that file fails, and the next ones still run.
  words.push(`--test-timeout=${(name === "unit" ? unitProcessMinutesMax : minutesMax - 0.5) * 60_000}`);
  words.push(`--test-reporter=${new URL("test-reporter.mjs", import.meta.url).href}`, "--test-reporter-destination=stdout");
  if (pattern !== null) words.push(`--test-name-pattern=${pattern}`);
  try {
    const entries = planProcesses(files).map((together) => entryOf(together, folder));
    const { code, signal, timedOut } = await runGroup([...words, ...entries], {
      minutesMax,
      quiet: false,
      patient,
      env: { ...process.env, EPOXY_TEST_RESULTS: results },
    });
    const counts = readCounts(readFileSync(results, "utf8"));
    // The run failed, but no test reported a failure. That must count as one.
    const crashed = counts.failed === 0 && code !== 0;
    if (timedOut) console.log(`  FAILED ${name}: stopped after ${minutesMax} minutes`);
    else if (crashed) console.log(`  FAILED ${name}: ended with ${signal ?? `code ${code}`}`);
    const all = timedOut || crashed ? addCounts(counts, { ...emptyCounts(), failed: 1 }) : counts;
    console.log(`${name}: ${summaryLine(all)} (${secondsSince(startedMs)})`);
    return all;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** The file that a process starts with. For several test files, it is one in `folder` that imports them. */
function entryOf(files, folder) {
  const [first] = files;
  if (files.length === 1) return join("test", first);
  const entry = join(folder, `${basename(first, ".test.ts")}-and-${files.length - 1}-more.mjs`);
  writeFileSync(entry, files.map((file) => `import ${JSON.stringify(pathToFileURL(join(root, "test", file)).href)};\n`).join(""));
  return entry;
}

/** Counts the results in a file of test-reporter.mjs, which has one word on each line. */
export function readCounts(text) {
  const counts = emptyCounts();
  for (const word of text.split("\n")) if (word in counts) counts[word]++;
  return counts;
}

function secondsSince(startedMs) {
  return `${((Date.now() - startedMs) / 1000).toFixed(1)} s`;
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? "").href) await main(process.argv.slice(2));
