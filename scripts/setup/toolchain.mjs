// Installs other versions of Node.js and npm, and Verdaccio, from the npm registry into the cache,
// for tests.
import { execFileSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { cacheFolder, noTelemetry } from "../tools.mjs";

/**
 * Takes the package of this platform's binary. The package `node` would choose it in an install
 * script, which npm 12 does not run.
 *
 * @param {string} version
 */
export function installNode(version) {
  const platform = `${process.platform}-${process.arch}`;
  return install(
    platform === "darwin-arm64" ? `node-bin-${platform}` : `node-${platform}`,
    version,
  );
}

/** @param {string} version */
export function installNpm(version) {
  return install("npm", version);
}

/**
 * An npm registry. The newest versions need Node 22.
 *
 * @param {string} cache
 */
export function installVerdaccio(cache) {
  return install("verdaccio", "6.1.6", cache);
}

/**
 * @param {string} name
 * @param {string} version
 * @returns {string} the folder of its programs, for PATH
 */
function install(name, version, cache = cacheFolder()) {
  const folder = join(cache, name, version);
  mkdirSync(folder, { recursive: true });
  const flags = ["--loglevel=error", "--no-save", "--no-audit", "--no-fund", "--ignore-scripts"];
  execFileSync("npm", ["install", "--prefix", folder, ...flags, `${name}@${version}`], {
    cwd: folder,
    env: { ...process.env, ...noTelemetry },
    stdio: ["ignore", "ignore", "inherit"],
  });
  return join(folder, "node_modules", ".bin");
}
