// Installs the npm packages of the lock file.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { withCheckoutLock } from "./lock.mjs";
import { root, run } from "./run.mjs";

/**
 * @typedef {Readonly<Record<string, { version?: string, optional?: boolean, devOptional?: boolean
 *   }>>} Packages by their path
 */

// The log level is explicit, because `npm run -s` would suppress the cause of a failure.
const flags = ["--loglevel=error", "--include=dev", "--ignore-scripts", "--no-audit", "--no-fund"];

/** @param {import("./run.mjs").Job} job */
export async function installPackages(job) {
  if (packagesAreCurrent()) return;
  await withCheckoutLock(job, async () => {
    // Another set-up may have installed them in the meantime.
    if (!packagesAreCurrent())
      await job.progress.during("npm packages", () => run(job, ["npm", "ci", ...flags]));
  });
}

/**
 * npm writes node_modules/.package-lock.json last, so an interrupted install never looks complete.
 */
function packagesAreCurrent() {
  const wanted = lockedVersions(join(root, "package-lock.json"));
  const installed = lockedVersions(join(root, "node_modules", ".package-lock.json"));
  return wanted !== null && installed !== null && sameVersions(wanted, installed);
}

/**
 * @param {string} file
 * @returns {Packages | null}
 */
function lockedVersions(file) {
  try {
    return JSON.parse(readFileSync(file, "utf8")).packages;
  } catch {
    return null;
  }
}

/**
 * Optional packages, such as binaries for other platforms, may be missing on either side. All
 * others must be there in the right version.
 *
 * @param {Packages} wanted
 * @param {Packages} installed
 */
export function sameVersions(wanted, installed) {
  for (const [path, entry] of Object.entries(wanted)) {
    if (path === "") continue;
    const found = installed[path];
    if (
      found === undefined
        ? entry.optional !== true && entry.devOptional !== true
        : found.version !== entry.version
    )
      return false;
  }
  return Object.entries(installed).every(
    ([path, entry]) =>
      wanted[path] !== undefined || entry.optional === true || entry.devOptional === true,
  );
}
