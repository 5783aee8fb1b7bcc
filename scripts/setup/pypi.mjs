// Installs a Python program from PyPI, into a virtual environment of its own in the cache.
import { rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { cacheFolder, isReachable, isRoot, onPath, outputOf } from "../tools.mjs";
import { newFolder, newSharedFolder, publishLink } from "./cache.mjs";
import { run } from "./run.mjs";

/**
 * @param {import("./run.mjs").Job} job
 * @param {import("./programs.mjs").Program} program
 */
export async function installFromPyPi(job, { files, pypi = [], cache: cacheOf = cacheFolder }) {
  const python = findPython();
  if (python === null)
    throw new Error(
      `there is no python3 with the module venv${isRoot() ? " that the user nobody can run" : ""}`,
    );
  const cache = cacheOf();
  const folder = (isRoot() ? newSharedFolder : newFolder)("pypi", cache);
  const installed = files.map((file) => join(folder, "bin", file));
  try {
    await run(job, [python, "-m", "venv", folder]);
    await run(job, [
      join(folder, "bin", "python"),
      "-m",
      "pip",
      "install",
      "--quiet",
      "--no-input",
      "--no-cache-dir",
      ...pypi,
    ]);
    if (isRoot()) await run(job, ["chmod", "-R", "a+rX", folder]);
    for (const path of installed) await run(job, [path, "--version"]);
  } catch (error) {
    rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
    throw error;
  }
  for (const path of installed) publishLink(path, cache);
}

/**
 * A virtual environment links to its Python. One in root's home, as pyenv installs it, is of no use
 * to the user nobody.
 */
function findPython() {
  const candidates = [onPath("python3"), onPath("python3", "/usr/bin")].filter(
    (path) => path !== null,
  );
  const isUsable = (/** @type {string} */ python) => {
    const real = outputOf(
      python,
      "-c",
      "import ensurepip, os, sys, venv; print(os.path.realpath(sys.executable))",
    );
    return real !== null && isReachable(dirname(real));
  };
  return candidates.find(isUsable) ?? null;
}
