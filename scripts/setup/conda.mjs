// Installs programs from conda-forge, with a package manager that the user already has.
import { rmSync } from "node:fs";
import { join } from "node:path";
import { onPath } from "../tools.mjs";
import { newFolder, publishLink, withScratchFolder } from "./cache.mjs";
import { run } from "./run.mjs";

/** The fastest first. */
export const condaManagers = ["micromamba", "mamba", "conda", "pixi"];

/** The first of `condaManagers` that is on PATH, or null. */
export function findCondaManager() {
  return condaManagers.find((name) => onPath(name) !== null) ?? null;
}

/**
 * Installs all programs into one new environment in the cache, so that the channel's index is read once. The user's own environments,
 * channels and package cache are neither used nor changed.
 *
 * @param {import("./run.mjs").Job} job
 * @param {string} manager
 * @param {readonly import("./programs.mjs").Program[]} programs
 */
export async function installFromConda(job, manager, programs) {
  const folder = newFolder("conda");
  const prefix = join(folder, "envs", "epoxy");
  const packages = programs.map(({ conda }) => conda);
  const paths = programs.flatMap(({ files }) => files.map((file) => join(prefix, "bin", file)));
  try {
    await withScratchFolder((scratch) =>
      manager === "pixi"
        ? run(job, [manager, "global", "install", "--channel", "conda-forge", "--environment", "epoxy", ...packages], {
            PIXI_HOME: folder,
            PIXI_CACHE_DIR: scratch,
          })
        : run(job, [manager, "create", "--yes", "--quiet", "--prefix", prefix, "--override-channels", "-c", "conda-forge", ...packages], {
            CONDA_PKGS_DIRS: join(scratch, "pkgs"),
            CONDA_REGISTER_ENVS: "false",
            MAMBA_REGISTER_ENVS: "false",
            MAMBA_ROOT_PREFIX: scratch,
          }),
    );
    for (const path of paths) await run(job, [path, "--version"]);
  } catch (error) {
    rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
    throw error;
  }
  for (const path of paths) publishLink(path);
}
