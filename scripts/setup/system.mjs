// Installs programs with the system's package manager. This is the only step that changes anything
// outside the checkout and the cache, so at a terminal it asks first.
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { isRoot, onPath, outputOf, postgresMajorMin } from "../tools.mjs";
import { withScratchFolder } from "./cache.mjs";
import { run } from "./run.mjs";

/** Debian's packages read this folder when they are installed. */
const noClusterFile = "/etc/postgresql-common/createcluster.d/epoxy-setup.conf";

/**
 * @param {import("./run.mjs").Job} job
 * @param {string} formula
 */
export async function installWithBrew(job, formula) {
  await requireConsent(job, `brew install ${formula}`);
  await run(job, ["brew", "install", formula]);
}

/**
 * Installs Debian packages, and turns off the services that they start, which would otherwise start
 * again with the machine.
 *
 * @param {import("./run.mjs").Job} job
 * @param {readonly string[]} packages
 */
export async function installWithApt(job, packages) {
  const asRoot = rootPrefix();
  await requireConsent(job, `apt-get install ${packages.join(" ")}`);
  await run(job, [...asRoot, "apt-get", "update"]);
  await aptInstall(job, packages, packages);
}

/**
 * Installs the distribution's version of PostgreSQL without the cluster that its package would
 * create and start on port 5432.
 *
 * @param {import("./run.mjs").Job} job
 */
export async function installPostgresWithApt(job) {
  const asRoot = rootPrefix();
  await requireConsent(job, "PostgreSQL with apt-get, without a system cluster");
  await run(job, [...asRoot, "apt-get", "update"]);
  // The package `postgresql` itself may offer to upgrade the machine's existing clusters.
  const major = /postgresql-(\d+)/.exec(
    await run(job, ["apt-cache", "depends", "postgresql"]),
  )?.[1];
  if (major === undefined || Number(major) < postgresMajorMin)
    throw new Error(`it has ${major ? `only version ${major}` : "no PostgreSQL"}`);
  try {
    await withScratchFolder((scratch) => {
      writeFileSync(join(scratch, "setting"), "create_main_cluster = false\n");
      return run(job, [
        ...asRoot,
        "install",
        "-D",
        "-m",
        "644",
        join(scratch, "setting"),
        noClusterFile,
      ]);
    });
    await aptInstall(job, [`postgresql-${major}`], []);
  } finally {
    outputOf(...asRoot, "rm", "-f", noClusterFile);
  }
}

/**
 * @param {import("./run.mjs").Job} job
 * @param {string} what
 * @throws {Error} if the user declines
 */
async function requireConsent({ progress, signal }, what) {
  if (!(await progress.confirm(`Install system-wide: ${what}?`, signal)))
    throw new Error("you declined the system-wide installation");
  progress.announce(`Installing system-wide: ${what}`);
}

/**
 * @param {import("./run.mjs").Job} job
 * @param {readonly string[]} packages
 * @param {readonly string[]} services those that the packages start
 */
async function aptInstall(job, packages, services) {
  const asRoot = rootPrefix();
  const newServices = services.filter((name) => outputOf("systemctl", "cat", name) === null);
  await run(job, [...asRoot, "apt-get", "install", "-y", "--no-install-recommends", ...packages]);
  if (existsSync("/run/systemd/system"))
    for (const name of newServices) outputOf(...asRoot, "systemctl", "disable", "--now", name);
}

/**
 * The words that run a step of an installation with apt-get as root.
 *
 * @returns {[string, ...string[]]}
 */
function rootPrefix() {
  if (onPath("apt-get") === null) throw new Error("apt-get is not on PATH");
  // With -n, sudo fails instead of prompting for a password.
  if (!isRoot() && outputOf("sudo", "-n", "true") === null)
    throw new Error("it needs root, or sudo without a password");
  return isRoot()
    ? ["env", "DEBIAN_FRONTEND=noninteractive"]
    : ["sudo", "-n", "env", "DEBIAN_FRONTEND=noninteractive"];
}
