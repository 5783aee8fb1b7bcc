// Installs npm tools that have a lock file of their own, so that `npm ci` does not install them.
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { cacheFolder, noTelemetry } from "./tools.mjs";

/**
 * Installs a tool from the npm registry into the user's cache, once for each version of its pins.
 * Install scripts stay off, because some download from other hosts.
 *
 * @param {string} name
 * @param {string} pins the folder with the tool's package.json and lock file
 * @returns {string} the folder that has its node_modules
 */
export function installPinned(name, pins) {
  const hash = createHash("sha256");
  for (const file of readdirSync(pins).sort()) hash.update(readFileSync(join(pins, file)));
  const folder = join(cacheFolder(), "runtimes", `${name}-${hash.digest("hex").slice(0, 12)}`);
  if (existsSync(folder)) return folder;

  // The rename publishes a complete installation, even if two processes install the same tool.
  mkdirSync(dirname(folder), { recursive: true });
  const staged = mkdtempSync(`${folder}-`);
  try {
    cpSync(pins, staged, { recursive: true });
    const flags = ["--ignore-scripts", "--no-audit", "--no-fund", "--loglevel=error"];
    execFileSync("npm", ["ci", "--prefix", staged, ...flags], {
      cwd: staged,
      env: { ...process.env, ...noTelemetry },
      stdio: ["ignore", "ignore", "inherit"],
    });
    renameSync(staged, folder);
  } catch (error) {
    if (!existsSync(folder)) throw error;
  } finally {
    rmSync(staged, { recursive: true, force: true });
  }
  return folder;
}
