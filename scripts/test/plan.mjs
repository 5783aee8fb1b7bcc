// Decides which test files run, and in which processes. All paths are below test/.
import { availableParallelism } from "node:os";
import { dirname } from "node:path";

/** @typedef {{ processes: string[][], concurrency: number }} Stage one run of `node --test`: the files of each process */

/** These folders start clusters, PostgreSQL or a browser. Their tests belong to `npm run test:slow`, like every file named `*.slow.test.ts`. */
const slowFolders = ["browser", "cluster", "faults", "limits", "postgres"];
/** These folders' tests run whole clusters, whose failure detectors would take a busy machine for a fault. Nothing runs beside them. */
const exclusiveFolders = ["browser", "cluster", "faults", "limits"];
/** Loading the modules that these folders test takes longer than most of their tests, so several files share a process. */
const sharedFolders = ["cli", "cli/dev", "client", "consul", "input", "lab", "proposals", "protocol", "server", "sim"];
const sharedFilesMax = 16;
/** Replaces a module for its whole process. */
const unshared = ["server/peer-versions.test.ts"];

/** @param {string} file */
export function isSlow(file) {
  return file.endsWith(".slow.test.ts") || slowFolders.includes(folderOf(file));
}

/** @param {string} file */
export function needsPostgres(file) {
  return isSlow(file) && file.includes("postgres");
}

/**
 * A selection finds slow files too, so that `npm test -- cluster` runs what it names.
 *
 * @param {readonly string[]} files
 * @param {{ slow: boolean, wanted: string | undefined }} selection `wanted` is a folder, a part of a path, or "unit" for all quick files
 */
export function selectFiles(files, { slow, wanted }) {
  if (wanted === undefined || wanted === "unit") return files.filter((file) => isSlow(file) === slow);
  const part = wanted.replace(/^(\.\/)?test\//, "");
  const inFolder = files.filter((file) => folderOf(file) === part);
  return (inFolder.length > 0 ? inFolder : files.filter((file) => file.includes(part))).filter((file) => !slow || isSlow(file));
}

/**
 * Deals the files out in turn, so that each shard gets its share of every folder, and so takes about as long as the others.
 *
 * @param {readonly string[]} files
 * @param {string} shard such as "2/4"
 * @returns {string[] | null} null if `shard` is malformed
 */
export function selectShard(files, shard) {
  const [index = 0, count = 0] = /^(\d+)\/(\d+)$/.exec(shard)?.slice(1).map(Number) ?? [];
  return index < 1 || index > count ? null : files.filter((_, at) => at % count === index - 1);
}

/**
 * A quick file mostly computes, so there is one process for each core, and one more for the time that they wait. A slow file starts
 * other programs, so at most two run at a time.
 *
 * @param {readonly string[]} files
 * @returns {Stage[]}
 */
export function planStages(files) {
  const quick = files.filter((file) => !isSlow(file));
  const slow = files.filter(isSlow).map((file) => [file]);
  return [
    { processes: shareProcesses(quick), concurrency: availableParallelism() + 1 },
    { processes: slow.filter(([file = ""]) => !exclusiveFolders.includes(folderOf(file))), concurrency: 2 },
    { processes: slow.filter(([file = ""]) => exclusiveFolders.includes(folderOf(file))), concurrency: 1 },
  ].filter(({ processes }) => processes.length > 0);
}

/** @param {readonly string[]} files */
function shareProcesses(files) {
  const shared = files.filter((file) => sharedFolders.includes(dirname(file)) && !unshared.includes(file));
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
