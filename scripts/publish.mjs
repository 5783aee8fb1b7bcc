/**
 * `npm run release:publish -- --from FOLDER --registry HOST/PATH --npm-registry
 * URL`: publishes the files of `npm run release`. Log in to both registries first. After a failure,
 * run it again with the same folder: it skips what is published, and refuses to replace a version
 * that has other contents. It needs Helm, Skopeo, and Buildah or Docker with buildx.
 *   --from FOLDER         the release
 *   --registry HOST/PATH  gets the image HOST/PATH/epoxy and the chart HOST/PATH/charts/epoxy
 *   --npm-registry URL    gets the packages epoxy-client and epoxy-testing
 *   --only oci|npm        publishes to one registry, and needs only its flag. For npm, it needs no
 *                         other program
 *   --provenance          lets npm attest the packages, which works only in a CI system that npm
 *                         supports. Trusted publishing does so without this flag, where it can
 */
import { readOptions } from "./options.mjs";
import { parseFolder, parseRegistry, parseUrl } from "./release/arguments.mjs";
import { chartUpload } from "./release/chart.mjs";
import { readRelease } from "./release/files.mjs";
import { imageUpload } from "./release/image.mjs";
import { npmPackages, npmUpload } from "./release/packages.mjs";
import { requirePrograms } from "./release/programs.mjs";
import { messageOf } from "./setup/run.mjs";
import { interruptibly } from "./setup.mjs";

const text = /** @type {const} */ ({ type: "string" });
const options = readOptions(import.meta.url, {
  from: text,
  registry: text,
  "npm-registry": text,
  only: text,
  provenance: { type: "boolean" },
});
try {
  await interruptibly(publish);
} catch (error) {
  console.error(`publish: ${messageOf(error)}`);
  process.exitCode = 1;
}

/** @param {import("./setup/run.mjs").Job} job */
async function publish(job) {
  const folder = parseFolder("--from", options.from);
  const { only } = options;
  if (only !== undefined && only !== "oci" && only !== "npm")
    throw new Error(`--only must be oci or npm, not "${only}".`);
  const registry = only === "npm" ? null : parseRegistry(options.registry);
  const npmRegistry = only === "oci" ? null : parseUrl("--npm-registry", options["npm-registry"]);
  const release = { job, ...(await readRelease(folder)) };

  // The chart needs the image. npm comes last, because it never accepts a version twice.
  /** @type {import("./release/files.mjs").Upload[]} */
  const uploads = [];
  if (registry !== null) {
    const { helm, engine } = requirePrograms(["npm", "skopeo"]);
    uploads.push(imageUpload({ ...release, registry }, engine));
    uploads.push(await chartUpload({ ...release, registry }, helm));
  }
  if (npmRegistry !== null)
    for (const which of npmPackages)
      uploads.push(await npmUpload(release, which, npmRegistry, options.provenance === true));
  const taken = uploads.filter(({ found }) => found === "other").map(({ name }) => name);
  if (taken.length > 0) {
    throw new Error(
      `another build is published as ${taken.join(" and ")}. Publish that build's folder, or set a new version.`,
    );
  }
  for (const { name, found, upload } of uploads) {
    if (found === "nothing") await upload();
    console.log(`publish  ${name} ${found === "same" ? "was already" : "is"} published`);
  }
}
