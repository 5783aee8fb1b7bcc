// Builds the server's archive and the other npm packages, and publishes the latter.
import { mkdtempSync, readdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { installPackages } from "../setup/packages.mjs";
import { root, run } from "../setup/run.mjs";
import { outputOf } from "../tools.mjs";
import { addLock } from "./add-lock.mjs";
import { hashOf } from "./files.mjs";

/** The packages that go to npm. Each is `epoxy-NAME`, in the folder of that name. */
export const npmPackages = /** @type {const} */ (["client", "testing"]);

/**
 * Does the work of npm's lifecycle scripts itself, because a user may have turned them off.
 *
 * @param {import("./files.mjs").Build} build
 */
export async function buildPackages(build) {
  const { job, files } = build;
  await installPackages(job);
  await run(job, [process.execPath, "scripts/build.mjs"]);
  renameSync(await packWithRepository(build), files.server);
  addLock(files.server);
  for (const name of npmPackages) {
    await run(job, [process.execPath, `epoxy-${name}/build.mjs`]);
    renameSync(await packWithRepository(build, `epoxy-${name}`), files[name]);
  }
}

/**
 * Edits the manifest in an unpacked copy, so that the checkout stays as it is.
 *
 * @param {import("./files.mjs").Build} build
 * @param {string} [directory] of the package, below the checkout
 */
async function packWithRepository(build, directory) {
  const { job, scratch, repository } = build;
  const archive = await pack(build, join(root, directory ?? ""));
  if (repository === undefined) return archive;
  const copy = mkdtempSync(join(scratch, "package-"));
  await run(job, ["tar", "-xzf", archive, "-C", copy, "--strip-components=1"]);
  const manifest = JSON.parse(readFileSync(join(copy, "package.json"), "utf8"));
  manifest.repository = {
    type: "git",
    url: `git+${repository.replace(/\.git$/, "")}.git`,
    directory,
  };
  writeFileSync(join(copy, "package.json"), `${JSON.stringify(manifest, null, 2)}\n`);
  return pack(build, copy);
}

/**
 * @param {import("./files.mjs").Build} build
 * @param {string} source
 */
async function pack({ job, scratch }, source) {
  const folder = mkdtempSync(join(scratch, "packed-"));
  await run(job, [
    "npm",
    "pack",
    source,
    "--ignore-scripts",
    "--loglevel=error",
    "--pack-destination",
    folder,
  ]);
  return join(folder, ...readdirSync(folder));
}

/**
 * @param {Omit<import("./files.mjs").Release, "registry">} release
 * @param {(typeof npmPackages)[number]} which
 * @param {string} npmRegistry
 * @param {boolean} withProvenance
 * @returns {Promise<import("./files.mjs").Upload>}
 */
export async function npmUpload({ job, files, version }, which, npmRegistry, withProvenance) {
  const name = `epoxy-${which}@${version}`;
  const flags = ["--registry", npmRegistry, "--loglevel=error"];
  const published = outputOf(
    "npm",
    "view",
    name,
    "dist.integrity",
    "--prefer-offline=false",
    ...flags,
  );
  const built = `sha512-${await hashOf(files[which], "sha512", "base64")}`;
  return {
    name,
    found: published ? (published === built ? "same" : "other") : "nothing",
    upload: () =>
      run(job, [
        "npm",
        "publish",
        files[which],
        "--access=public",
        ...flags,
        ...(withProvenance ? ["--provenance"] : []),
      ]),
  };
}
