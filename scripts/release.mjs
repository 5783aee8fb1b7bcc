/**
 * `npm run release -- --out FOLDER --registry HOST/PATH`: builds the server's archive, the packages
 * of the client and the test server, the Python client's wheel, the manual's site, the image and
 * the chart, with release notes and checksums. It publishes nothing. It needs Python, Helm, and
 * Buildah or Docker with buildx.
 *   --out FOLDER          a new folder for the files
 *   --registry HOST/PATH  where the image will be published. The chart's default image is
 *                         HOST/PATH/epoxy
 *   --repository URL      the repository that the packages and the image name, which npm's
 *                         provenance needs
 *   --tag TAG             fails unless TAG is vVERSION, and the changelog has a section for that
 *                         version
 *   --arch LIST           the image's architectures: amd64, arm64 or both. The default is this
 *                         machine's, and another one needs emulation. Each image is run, to check
 *                         the architecture of its binaries
 *   --images-from FOLDER  adds the images of a release that was built from the same commit for
 *                         another architecture
 *   --base IMAGE          another base image than the Dockerfile's
 */
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { basename, dirname, join } from "node:path";
import { buildSite } from "./manual/build.mjs";
import { readOptions } from "./options.mjs";
import { parseArchitectures, parseFolder, parseRegistry, parseUrl } from "./release/arguments.mjs";
import { buildChart } from "./release/chart.mjs";
import { requireTrackedFiles } from "./release/checkout.mjs";
import { filesOf, imagesToAdd, writeChecksums } from "./release/files.mjs";
import { buildImage } from "./release/image.mjs";
import { packManual } from "./release/manual.mjs";
import { notesOf } from "./release/notes.mjs";
import { buildPackages } from "./release/packages.mjs";
import { requirePrograms } from "./release/programs.mjs";
import { readVersion } from "./release/version.mjs";
import { buildWheel } from "./release/wheel.mjs";
import { messageOf, root } from "./setup/run.mjs";
import { interruptibly } from "./setup.mjs";

const text = /** @type {const} */ ({ type: "string" });
const options = readOptions(import.meta.url, {
  out: text,
  registry: text,
  repository: text,
  tag: text,
  arch: text,
  "images-from": text,
  base: text,
});
try {
  await interruptibly(release);
} catch (error) {
  console.error(`release: ${messageOf(error)}`);
  process.exitCode = 1;
}

/** @param {import("./setup/run.mjs").Job} job */
async function release(job) {
  const out = parseFolder("--out", options.out);
  const registry = parseRegistry(options.registry);
  const repository =
    options.repository === undefined ? undefined : parseUrl("--repository", options.repository);
  const architectures = parseArchitectures(options.arch);
  const version = readVersion(root);
  const notes = notesOf(readFileSync(join(root, "CHANGELOG.md"), "utf8"), version, options.tag);
  if (existsSync(out)) throw new Error(`${out} exists. Delete it, or give --out a new folder.`);
  const other = options["images-from"];
  const images =
    other === undefined
      ? []
      : await imagesToAdd(parseFolder("--images-from", other), version, architectures);
  const { helm, engine } = requirePrograms(["npm", "tar"], { withPython: true });
  requireTrackedFiles(root);

  // Beside `out`, so that one rename completes the release.
  mkdirSync(dirname(out), { recursive: true });
  const scratch = mkdtempSync(`${out}.partial-`);
  try {
    const folder = join(scratch, "release");
    mkdirSync(folder);
    const build = { job, scratch, files: filesOf(folder, version), version, registry, repository };
    console.log("release  building the packages, the manual and the chart");
    await buildPackages(build);
    await buildWheel(build);
    await buildSite(job, join(scratch, "site"));
    await packManual(build, join(scratch, "site"));
    await buildChart(build, helm);
    for (const architecture of architectures) {
      console.log(`release  building the image for ${architecture}`);
      await buildImage(build, engine, architecture, options.base);
    }
    for (const image of images) copyFileSync(image, join(folder, basename(image)));
    writeFileSync(build.files.notes, notes);
    await writeChecksums(folder);
    job.signal.throwIfAborted();
    renameSync(folder, out);
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
  console.log(`release  ${version} is in ${out}`);
}
