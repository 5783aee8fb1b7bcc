// Installs the Debian packages for `npm run test:slow`.
import { findChromium, findProxies, onPath } from "../tools.mjs";
import { installWithApt } from "./system.mjs";

/**
 * The Debian packages of the tools that are missing. apache2-bin has only the program, and starts
 * no service.
 */
function missingTestTools() {
  const { nginx, apache, haproxy } = findProxies();
  const found = {
    chromium: findChromium(),
    nginx,
    "apache2-bin": apache,
    haproxy,
    prometheus: onPath("promtool"),
    zsh: onPath("zsh"),
    curl: onPath("curl"),
    jq: onPath("jq"),
  };
  return Object.entries(found).flatMap(([name, path]) => (path === null ? name : []));
}

/** @param {import("./run.mjs").Job} job */
export async function installTestTools(job) {
  const missing = missingTestTools();
  if (missing.length === 0) return;
  await job.progress.during(missing.join(", "), () => installWithApt(job, missing));
  const left = missingTestTools();
  if (left.length > 0) throw new Error(`${left.join(", ")} cannot be run after the installation`);
}
