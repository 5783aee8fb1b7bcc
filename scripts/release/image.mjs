// Builds and publishes the image. Each architecture has an archive in Docker's format, because
// OCI's has no health check.
import { readFileSync, renameSync } from "node:fs";
import { join } from "node:path";
import { messageOf, root, run } from "../setup/run.mjs";
import { outputOf } from "../tools.mjs";
import { manifestOf } from "./registry.mjs";

/**
 * @typedef {import("../setup/run.mjs").Job} Job
 * @typedef {object} Engine
 * @property {(job: Job, flags: string[], name: string, archive: string) => Promise<string>} build
 *   returns the image's reference in the engine's storage
 * @property {(job: Job, image: string, script: string) => Promise<string>} runNode runs a script in
 *   a container of that image, and returns its output
 * @property {(job: Job, name: string, parts: string[]) => Promise<void>} pushList publishes the
 *   manifest list of published images
 */

/** @type {Engine} */
const buildah = {
  async build(job, flags, name, archive) {
    await run(job, [
      "buildah",
      "build",
      "--format=docker",
      ...flags,
      "--iidfile",
      `${archive}.id`,
      root,
    ]);
    const id = readFileSync(`${archive}.id`, "utf8").trim();
    await run(job, ["buildah", "push", id, `docker-archive:${archive}:${name}`]);
    return id;
  },
  async runNode(job, image, script) {
    const container = `epoxy-check-${process.pid}`;
    try {
      await run(job, ["buildah", "from", "--pull-never", "--name", container, image]);
      return await run(job, ["buildah", "run", container, "--", "node", "--eval", script]);
    } finally {
      outputOf("buildah", "rm", container);
    }
  },
  async pushList(job, name, parts) {
    const list = `localhost/epoxy-list:${process.pid}`;
    await run(job, ["buildah", "manifest", "create", list]);
    try {
      for (const part of parts)
        await run(job, ["buildah", "manifest", "add", list, `docker://${part}`]);
      await run(job, [
        "buildah",
        "manifest",
        "push",
        "--all=false",
        "--format=v2s2",
        list,
        `docker://${name}`,
      ]);
    } finally {
      outputOf("buildah", "manifest", "rm", list);
    }
  },
};

/** @type {Engine} */
const docker = {
  async build(job, flags, name, archive) {
    await run(job, [
      "docker",
      "buildx",
      "build",
      ...flags,
      "--provenance=false",
      "--load",
      "--tag",
      name,
      root,
    ]);
    await run(job, ["docker", "save", "--output", archive, name]);
    return name;
  },
  runNode: (job, image, script) =>
    run(job, [
      "docker",
      "run",
      "--rm",
      "--pull=never",
      "--entrypoint=node",
      image,
      "--eval",
      script,
    ]),
  async pushList(job, name, parts) {
    await run(job, ["docker", "buildx", "imagetools", "create", "--tag", name, ...parts]);
  },
};

/** Buildah comes first, because it needs no daemon. */
export function findEngine() {
  if (outputOf("buildah", "--version") !== null) return buildah;
  return outputOf("docker", "buildx", "version") === null ? null : docker;
}

/**
 * @param {import("./files.mjs").Build} build
 * @param {Engine} engine
 * @param {string} architecture
 * @param {string | undefined} base
 */
export async function buildImage(
  { job, scratch, files, version, registry, repository },
  engine,
  architecture,
  base,
) {
  const flags = [
    `--platform=linux/${architecture}`,
    `--label=org.opencontainers.image.version=${version}`,
  ];
  if (repository !== undefined) flags.push(`--label=org.opencontainers.image.source=${repository}`);
  if (base !== undefined) flags.push(`--build-arg=BASE=${base}`);
  const archive = join(scratch, "image.tar");
  const image = await engine.build(job, flags, `${registry}/epoxy:${version}`, archive);
  await requireArchitecture(job, engine, image, architecture);
  // Not compressed, because Skopeo 1.9 fails to read such an archive.
  renameSync(archive, files.image(architecture));
}

/**
 * An engine labels an image with the requested platform, whichever binaries it contains. So this
 * asks the image's Node, and loads Temporal's native addon, which comes from another stage.
 *
 * @param {Job} job
 * @param {Engine} engine
 * @param {string} image
 * @param {string} architecture
 */
async function requireArchitecture(job, engine, image, architecture) {
  const script = `require("/opt/epoxy/node_modules/@temporalio/core-bridge");
    console.log("architecture=" + process.arch.replace("x64", "amd64"));`;
  const remedy = `Build it on an ${architecture} machine, from a base image for ${architecture}.`;
  const output = await engine.runNode(job, image, script).catch((error) => {
    job.signal.throwIfAborted();
    throw new Error(`the image for ${architecture} does not run. ${remedy}\n${messageOf(error)}`);
  });
  // The engine may print warnings too.
  const found = /^architecture=(\w+)/m.exec(output)?.[1] ?? "an unknown architecture";
  if (found !== architecture)
    throw new Error(`the image for ${architecture} has the binaries of ${found}. ${remedy}`);
}

/**
 * @param {import("./files.mjs").Release} release
 * @param {Engine} engine
 * @returns {import("./files.mjs").Upload}
 */
export function imageUpload({ job, files, version, registry, architectures }, engine) {
  const name = `${registry}/epoxy:${version}`;
  const parts = architectures.map((each) => ({
    architecture: each,
    archive: `docker-archive:${files.image(each)}`,
    tag: `${name}-${each}`,
  }));
  // An image's configuration has the hashes of its layers, and unlike the manifest, does not depend
  // on their compression.
  const configOf = (/** @type {string} */ architecture, /** @type {string} */ image) =>
    outputOf(
      "skopeo",
      "--override-os=linux",
      `--override-arch=${architecture}`,
      "inspect",
      "--raw",
      "--config",
      image,
    );
  const isSame = () =>
    parts.every(
      ({ architecture, archive }) =>
        configOf(architecture, `docker://${name}`) === configOf(architecture, archive),
    );
  return {
    name,
    found: manifestOf(name) === null ? "nothing" : isSame() ? "same" : "other",
    async upload() {
      for (const { archive, tag } of parts)
        await run(job, ["skopeo", "copy", "--quiet", archive, `docker://${tag}`]);
      const tags = parts.map(({ tag }) => tag);
      await engine.pushList(job, name, tags);
    },
  };
}
