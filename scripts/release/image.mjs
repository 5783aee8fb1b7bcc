// Builds and publishes the image. Each architecture has an archive in Docker's format, because
// OCI's has no health check.
import { readFileSync, renameSync } from "node:fs";
import { join } from "node:path";
import { root, run } from "../setup/run.mjs";
import { outputOf } from "../tools.mjs";
import { manifestOf } from "./registry.mjs";

/**
 * @typedef {import("../setup/run.mjs").Job} Job
 * @typedef {object} Engine
 * @property {(job: Job, flags: string[], name: string, archive: string) => Promise<void>} build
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
    await run(job, [
      "buildah",
      "push",
      readFileSync(`${archive}.id`, "utf8").trim(),
      `docker-archive:${archive}:${name}`,
    ]);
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
  },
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
  await engine.build(job, flags, `${registry}/epoxy:${version}`, archive);
  // Not compressed, because Skopeo 1.9 fails to read such an archive.
  renameSync(archive, files.image(architecture));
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
