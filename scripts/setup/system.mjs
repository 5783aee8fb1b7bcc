// Installs programs with the system's package manager. This is the only step that changes anything outside the checkout and the cache.
import { existsSync } from "node:fs";
import { onPath, outputOf } from "../tools.mjs";
import { run } from "./run.mjs";

/**
 * @param {import("./run.mjs").Job} job
 * @param {string} formula
 */
export async function installWithBrew(job, formula) {
  job.progress.announce(`Installing ${formula} system-wide: brew install ${formula}`);
  await run(job, ["brew", "install", formula]);
}

/**
 * Installs Debian packages, and turns off the services that they start, which would otherwise start again with the machine.
 *
 * @param {import("./run.mjs").Job} job
 * @param {readonly string[]} packages
 */
export async function installWithApt(job, packages) {
  if (onPath("apt-get") === null) throw new Error("apt-get is not on PATH");
  const isRoot = process.getuid?.() === 0;
  // With -n, sudo fails instead of prompting for a password.
  if (!isRoot && outputOf("sudo", "-n", "true") === null) throw new Error("it needs root, or sudo without a password");
  /** @type {[string, ...string[]]} */
  const asRoot = isRoot ? ["env"] : ["sudo", "-n", "env"];
  const newServices = packages.filter((name) => outputOf("systemctl", "cat", name) === null);
  job.progress.announce(`Installing system-wide: apt-get install ${packages.join(" ")}`);
  for (const words of [["update"], ["install", "-y", "--no-install-recommends", ...packages]]) {
    await run(job, [...asRoot, "DEBIAN_FRONTEND=noninteractive", "apt-get", ...words]);
  }
  if (existsSync("/run/systemd/system")) for (const name of newServices) outputOf(...asRoot, "systemctl", "disable", "--now", name);
}
