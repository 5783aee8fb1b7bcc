// Installs programs from conda-forge, with a package manager that the user already has.
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { isRoot, onPath } from "../tools.mjs";
import { newFolder, newSharedFolder, publishLink, withScratchFolder } from "./cache.mjs";
import { run } from "./run.mjs";

/**
 * @typedef {{ manager: string, folder: string, scratch: string, packages: readonly string[] }}
 *   Installation
 */

/** The fastest first. */
export const condaManagers = ["micromamba", "mamba", "conda", "pixi"];

/** The first of `condaManagers` that is on PATH, or null. */
export function findCondaManager() {
  return condaManagers.find((name) => onPath(name) !== null) ?? null;
}

/**
 * Installs all programs into one new environment in the cache, so that the channel's index is read
 * once. The user's own environments, channels and package cache are neither used nor changed.
 *
 * @param {import("./run.mjs").Job} job
 * @param {string} manager
 * @param {readonly import("./programs.mjs").Program[]} programs
 * @returns {Promise<string>} the environment's folder of programs
 */
export async function installFromConda(job, manager, programs) {
  const cache = programs[0]?.cache?.();
  const isShared = cache !== undefined && isRoot();
  const folder = isShared ? newSharedFolder("conda", cache) : newFolder("conda", cache);
  const packages = programs.flatMap(({ conda }) => conda ?? []);
  const installed = programs.flatMap(({ files, versionArgument = "--version" }) =>
    files.map((file) => ({ path: join(prefixIn(folder), "bin", file), versionArgument })),
  );
  try {
    await withScratchFolder((scratch) =>
      (manager === "pixi" ? withPixi : withConda)(job, { manager, folder, scratch, packages }),
    );
    if (isShared) await run(job, ["chmod", "-R", "a+rX", folder]);
    for (const { path, versionArgument } of installed) await run(job, [path, versionArgument]);
  } catch (error) {
    rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
    throw error;
  }
  for (const { path } of installed) publishLink(path, cache);
  return join(prefixIn(folder), "bin");
}

/**
 * Where pixi puts a global environment, and so where the others put theirs.
 *
 * @param {string} folder
 */
function prefixIn(folder) {
  return join(folder, "envs", "epoxy");
}

/**
 * @param {import("./run.mjs").Job} job
 * @param {Installation} installation
 */
function withPixi(job, { folder, scratch, packages }) {
  const env = { PIXI_HOME: folder, PIXI_CACHE_DIR: scratch };
  return run(
    job,
    [
      "pixi",
      "global",
      "install",
      "--channel",
      "conda-forge",
      "--environment",
      "epoxy",
      ...packages,
    ],
    env,
  );
}

/**
 * Installs into an empty environment, which is any folder with conda-meta/history. With `create`,
 * mamba would add the environment to the user's list in ~/.conda, and it has no setting against
 * that.
 *
 * @param {import("./run.mjs").Job} job
 * @param {Installation} installation
 */
function withConda(job, { manager, folder, scratch, packages }) {
  const prefix = prefixIn(folder);
  mkdirSync(join(prefix, "conda-meta"), { recursive: true });
  writeFileSync(join(prefix, "conda-meta", "history"), "");
  const env = {
    CONDA_PKGS_DIRS: join(scratch, "pkgs"),
    CONDA_REGISTER_ENVS: "false",
    MAMBA_ROOT_PREFIX: scratch,
  };
  return run(
    job,
    [
      manager,
      "install",
      "--yes",
      "--quiet",
      "--prefix",
      prefix,
      "--override-channels",
      "-c",
      "conda-forge",
      ...packages,
    ],
    env,
  );
}
