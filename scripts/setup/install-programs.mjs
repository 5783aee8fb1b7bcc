// Tries the sources of the programs in order: PATH, the cache, the official download, conda-forge,
// and PyPI, the system's package manager or Go.
import { onPath } from "../tools.mjs";
import { condaManagers, findCondaManager, installFromConda } from "./conda.mjs";
import { installFromDownload } from "./download.mjs";
import { buildWithGo } from "./go.mjs";
import { installFromPyPi } from "./pypi.mjs";
import { messageOf, run } from "./run.mjs";
import { installPostgresWithApt, installWithApt, installWithBrew } from "./system.mjs";

/**
 * @typedef {import("./programs.mjs").Program} Program
 * @typedef {import("./run.mjs").Job} Job
 *
 * @typedef {object} Search
 * @property {Program} program
 * @property {string | null} path a copy that runs and is new enough
 * @property {Set<string>} failures why each copy or source did not do
 */

/**
 * @param {Job} job
 * @param {readonly Program[]} programs
 * @returns {Promise<Search[]>}
 */
export async function installPrograms(job, programs) {
  /** @type {Search[]} */
  const searches = programs.map((program) => ({ program, path: null, failures: new Set() }));
  // A copy that the user chose is never replaced by another one.
  const missing = () =>
    searches.filter(({ program, path }) => path === null && chosenCopy(program) === null);
  await Promise.all(searches.map((search) => lookUp(job, search)));
  await Promise.all(missing().map((search) => fromDownload(job, search)));
  const onConda = missing().filter(({ program }) => program.conda !== undefined);
  const apart = onConda.filter(({ program }) => program.cache !== undefined);
  for (const group of [onConda.filter((search) => !apart.includes(search)), apart])
    await fromConda(job, group);
  // One after the other, because a package manager holds a lock.
  for (const search of missing()) await fromSystem(job, search);
  return searches;
}

/** @param {Program} program */
function chosenCopy({ variable }) {
  return (variable !== undefined && process.env[variable]) || null;
}

/**
 * @param {Job} job
 * @param {Search} search
 */
async function lookUp(job, search) {
  const { program, failures } = search;
  const { versionArgument = "--version" } = program;
  for (const path of program.candidates()) {
    try {
      const version = await run(job, [path, versionArgument]);
      if (program.isSupported(version)) {
        search.path = path;
        return;
      }
      failures.add(`${path} is too old: ${version}`);
    } catch (error) {
      failures.add(`${path} ${versionArgument} failed: ${messageOf(error)}`);
    }
  }
  const chosen = chosenCopy(program);
  if (chosen !== null)
    failures.add(
      `${program.variable} names ${chosen}, which is not ${program.variable?.endsWith("_BIN") ? "the folder of " : ""}a usable program. Correct or unset the variable.`,
    );
}

/**
 * Tries one source, and records its result in each search.
 *
 * @param {Job} job
 * @param {readonly Search[]} searches
 * @param {string} source
 * @param {() => Promise<void>} install
 */
async function attempt(job, searches, source, install) {
  job.signal.throwIfAborted();
  try {
    await job.progress.during(
      `${searches.map(({ program }) => program.title).join(" and ")} (${source})`,
      install,
    );
    await Promise.all(searches.map((search) => lookUp(job, search)));
  } catch (error) {
    for (const { failures } of searches) failures.add(`${source}: ${messageOf(error)}`);
  }
}

/**
 * @param {Job} job
 * @param {Search} search
 */
async function fromDownload(job, search) {
  const { archive, files } = search.program;
  if (archive !== null)
    await attempt(job, [search], "download", () => installFromDownload(job, archive, files));
}

/**
 * @param {Job} job
 * @param {readonly Search[]} searches
 */
async function fromConda(job, searches) {
  const manager = findCondaManager();
  if (manager === null) {
    for (const { failures } of searches)
      failures.add(`conda-forge: none of ${condaManagers.join(", ")} is on PATH`);
    return;
  }
  const programs = searches.map(({ program }) => program);
  if (programs.length > 0)
    await attempt(
      job,
      searches,
      "conda-forge",
      async () => void (await installFromConda(job, manager, programs)),
    );
  // The channel may have only some of them for this platform.
  if (programs.length > 1)
    for (const search of searches) if (search.path === null) await fromConda(job, [search]);
}

/**
 * @param {Job} job
 * @param {Search} search
 */
async function fromSystem(job, search) {
  const { title, pypi, apt, go } = search.program;
  if (pypi !== undefined)
    await attempt(job, [search], "PyPI", () => installFromPyPi(job, search.program));
  else if (process.platform === "darwin") await fromBrew(job, search);
  else if (apt === "postgresql")
    await attempt(job, [search], "apt-get", () => installPostgresWithApt(job));
  else if (apt !== undefined)
    await attempt(job, [search], "apt-get", () => installWithApt(job, [apt]));
  if (search.path === null && go !== undefined)
    await attempt(job, [search], "Go", () => buildWithGo(job, title, go));
}

/**
 * @param {Job} job
 * @param {Search} search
 */
async function fromBrew(job, search) {
  const { brew } = search.program;
  if (brew === undefined) return;
  if (onPath("brew") !== null)
    await attempt(job, [search], "brew", () => installWithBrew(job, brew));
  else
    search.failures.add(
      `Homebrew: brew is not on PATH. Install it from https://brew.sh, and the set-up will run: brew install ${brew}`,
    );
}
