// Builds the Python client's wheel, which is a file of the release and never goes to PyPI.
import { renameSync } from "node:fs";
import { basename, join } from "node:path";
import { root, run } from "../setup/run.mjs";

/**
 * Uses the pip of a new virtual environment, because a system's Python may have none.
 *
 * @param {Pick<import("./files.mjs").Build, "job" | "scratch" | "files">} build
 */
export async function buildWheel({ job, scratch, files }) {
  const venv = join(scratch, "venv");
  await run(job, ["python3", "-m", "venv", venv]);
  const flags = ["--quiet", "--no-deps", "--wheel-dir", scratch];
  const source = join(root, "clients", "python");
  await run(job, [join(venv, "bin", "python"), "-m", "pip", "wheel", ...flags, source]);
  renameSync(join(scratch, basename(files.wheel)), files.wheel);
}
