// Decides which test files run, and in which processes. All paths are below test/.
import { availableParallelism } from "node:os";
import { dirname, resolve } from "node:path";
import { root } from "../setup/run.mjs";

/**
 * @typedef {{ processes: string[][], concurrency: number }} Stage the files of each process, in the
 *   order in which they start
 * @typedef {{ quick: Stage, exclusive: Stage, slow: Stage, background: Stage }} Plan
 * @typedef {Readonly<Record<string, readonly string[]>>} Cases names of tests, by their file
 * @typedef {Readonly<Record<string, number>>} Durations seconds, by file
 */

/**
 * These folders start clusters, PostgreSQL or a browser. Their tests belong to `npm run test:slow`,
 * like every file named `*.slow.test.ts`.
 */
const slowFolders = ["browser", "cluster", "faults", "limits", "postgres"];
/**
 * These folders' tests run whole clusters, whose failure detectors would take a busy machine for a
 * fault. They run one at a time.
 */
const exclusiveFolders = ["browser", "cluster", "faults", "limits"];
/**
 * Slow files with these prefixes only compute, in virtual time if in any, so they pass however
 * little CPU time they get.
 */
const backgroundPrefixes = [
  "explore/",
  "faults/slowdown/",
  "lab/",
  "more-cases.",
  "sim/",
  "types/",
  "windows/",
];
/**
 * Loading the modules that these folders test takes longer than most of their tests, so several
 * files share a process.
 */
const sharedFolders = [
  "cli",
  "cli/dev",
  "client",
  "consul",
  "input",
  "lab",
  "latency",
  "proposals",
  "protocol",
  "server",
  "sim",
];
const sharedFilesMax = 16;
/** These files run under tsx, each in its own process. */
const unbundled = [
  // Changes the environment, and reads a value that is computed once for each process.
  "client/heap-limit.test.ts",
  // Replaces a module with a loader hook.
  "server/peer-versions.test.ts",
  // The catalog of faults, which these import, finds its modules at run time.
  "release/release.test.ts",
  "scripts/github-workflows.slow.test.ts",
];
/**
 * A file without a recorded duration counts as a long one of its kind, so that it does not start
 * last.
 */
const unrecordedSeconds = { quick: 5, slow: 60 };

/** @param {string} file */
export function pathOf(file) {
  return resolve(root, "test", file);
}

/** @param {readonly string[]} files those of one process */
export function nameOf([first = "", ...others]) {
  return others.length === 0 ? first : `${first} and ${others.length} more in its process`;
}

/** @param {string} file */
export function isSlow(file) {
  return file.endsWith(".slow.test.ts") || slowFolders.includes(folderOf(file));
}

/** @param {string} file */
export function needsPostgres(file) {
  return isSlow(file) && file.includes("postgres");
}

/**
 * The tests of real clusters gain little from a bundle, and some of them find their modules at run
 * time.
 *
 * @param {string} file
 */
export function isBundled(file) {
  return stageOf(file) !== "exclusive" && !unbundled.includes(file);
}

/**
 * @param {readonly string[]} words a part of a path, then any number of test files, and a pattern
 *   for the names of tests
 */
export function parseSelection(words) {
  const isPath = (/** @type {string} */ word, /** @type {number} */ at) =>
    at === 0 || word.endsWith(".test.ts");
  return { wanted: words.filter(isPath), pattern: words.find((word, at) => !isPath(word, at)) };
}

/**
 * The slow suite runs a file with slow cases whole, since a case may build on earlier ones.
 * A selection finds slow files too, so that `npm test -- cluster` runs what it names.
 *
 * @param {readonly string[]} files
 * @param {{ slow: boolean, wanted: string, slowCases: Cases }} selection `wanted` is a folder, a
 *   part of a path, or "unit" for the suite
 */
export function selectFiles(files, { slow, wanted, slowCases }) {
  const inSuite = (/** @type {string} */ file) =>
    slow ? isSlow(file) || file in slowCases : !isSlow(file);
  if (wanted === "unit") return files.filter(inSuite);
  const part = wanted.replace(/^(\.\/)?test\//, "");
  const named = files.filter((file) => file === part || folderOf(file) === part);
  return (named.length > 0 ? named : files.filter((file) => file.includes(part))).filter(
    (file) => !slow || inSuite(file),
  );
}

/**
 * Deals the files out in turn, the longest first, so that each shard takes about as long as the
 * others.
 *
 * @param {readonly string[]} files
 * @param {string} shard such as "2/4"
 * @param {Durations} durations
 * @returns {string[] | null} null if `shard` is malformed
 */
export function selectShard(files, shard, durations) {
  const [index = 0, count = 0] = /^(\d+)\/(\d+)$/.exec(shard)?.slice(1).map(Number) ?? [];
  if (index < 1 || index > count) return null;
  const sorted = files.toSorted((a, b) => secondsOf([b], durations) - secondsOf([a], durations));
  return sorted.filter((_, at) => at % count === index - 1).sort();
}

/**
 * A quick file mostly computes, so there is one process for each core, and one more for the time
 * that they wait. A slow file starts other programs, so at most two run at a time. The longest
 * processes start first, so that no core idles at the end of a stage.
 *
 * @param {readonly string[]} files
 * @param {Durations} durations
 * @returns {Plan}
 */
export function planRun(files, durations) {
  /** @type {(name: keyof Plan, concurrency: number) => Stage} */
  const stage = (name, concurrency) => {
    const own = files.filter((file) => stageOf(file) === name);
    const processes = name === "quick" ? shareProcesses(own) : own.map((file) => [file]);
    return {
      processes: processes.sort((a, b) => secondsOf(b, durations) - secondsOf(a, durations)),
      concurrency,
    };
  };
  return {
    quick: stage("quick", availableParallelism() + 1),
    exclusive: stage("exclusive", 1),
    slow: stage("slow", 2),
    background: stage("background", availableParallelism()),
  };
}

/**
 * @param {string} file
 * @returns {keyof Plan}
 */
function stageOf(file) {
  if (!isSlow(file)) return "quick";
  if (backgroundPrefixes.some((prefix) => file.startsWith(prefix))) return "background";
  return exclusiveFolders.includes(folderOf(file)) ? "exclusive" : "slow";
}

/**
 * @param {readonly string[]} files
 * @param {Durations} durations
 */
function secondsOf(files, durations) {
  return files.reduce(
    (sum, file) => sum + (durations[file] ?? unrecordedSeconds[isSlow(file) ? "slow" : "quick"]),
    0,
  );
}

/** @param {readonly string[]} files */
function shareProcesses(files) {
  const shared = files.filter((file) => sharedFolders.includes(dirname(file)) && isBundled(file));
  const processes = files.filter((file) => !shared.includes(file)).map((file) => [file]);
  for (const folder of sharedFolders) {
    const together = shared.filter((file) => dirname(file) === folder);
    const count = Math.ceil(together.length / sharedFilesMax);
    for (let at = 0; at < count; at++) processes.push(together.filter((_, i) => i % count === at));
  }
  return processes;
}

/** @param {string} file */
function folderOf(file) {
  return file.includes("/") ? file.slice(0, file.indexOf("/")) : "";
}
