// The files of a release's folder, and their checksums in the format of sha256sum.
import { createHash } from "node:crypto";
import { createReadStream, existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { architectures } from "./arguments.mjs";

/**
 * @typedef {{ job: import("../setup/run.mjs").Job, files: ReturnType<typeof filesOf>, version:
 *   string, registry: string }} Common
 * @typedef {Common & { scratch: string, repository: string | undefined }} Build a release that is
 *   being built
 * @typedef {Common & { architectures: string[] }} Release one that is being published
 */

/**
 * @typedef {object} Upload
 * @property {string} name
 * @property {"nothing" | "same" | "other"} found what the registry has under that name. A failed
 *   lookup counts as nothing, because a registry may deny access to a name that does not exist yet.
 *   The upload then reports a real failure.
 * @property {() => Promise<unknown>} upload
 */

const CHECKSUMS = "SHA256SUMS";

/**
 * @param {string} folder
 * @param {string} version
 */
export function filesOf(folder, version) {
  return {
    server: join(folder, `epoxy-${version}.tgz`),
    client: join(folder, `epoxy-client-${version}.tgz`),
    testing: join(folder, `epoxy-testing-${version}.tgz`),
    wheel: join(folder, `epoxy_kv-${version}-py3-none-any.whl`),
    chart: join(folder, `epoxy-chart-${version}.tgz`),
    manual: join(folder, `epoxy-manual-${version}.tgz`),
    image: (/** @type {string} */ architecture) =>
      join(folder, `epoxy-image-${version}-${architecture}.tar`),
    notes: join(folder, "NOTES.md"),
  };
}

/**
 * @param {string} file
 * @param {string} algorithm
 * @param {"hex" | "base64"} encoding
 */
export async function hashOf(file, algorithm = "sha256", encoding = "hex") {
  const hash = createHash(algorithm);
  for await (const chunk of createReadStream(file)) hash.update(chunk);
  return hash.digest(encoding);
}

/** @param {string} folder */
export async function writeChecksums(folder) {
  const names = readdirSync(folder).sort();
  const lines = await Promise.all(
    names.map(async (name) => `${await hashOf(join(folder, name))}  ${name}\n`),
  );
  writeFileSync(join(folder, CHECKSUMS), lines.join(""));
}

/**
 * @param {string} folder
 * @throws {Error} unless it has a whole release that matches its checksums
 */
export async function readRelease(folder) {
  const list = join(folder, CHECKSUMS);
  const lines = existsSync(list)
    ? [...readFileSync(list, "utf8").matchAll(/^([\da-f]{64}) {2}(.+)$/gm)]
    : [];
  const checksums = new Map(lines.map(([, checksum, name = ""]) => [name, checksum]));
  const version =
    [...checksums.keys()].flatMap((name) => /^epoxy-([\d.]+)\.tgz$/.exec(name)?.[1] ?? [])[0] ?? "";
  const files = filesOf(folder, version);
  const isListed = (/** @type {string} */ file) => checksums.has(basename(file));
  const built = architectures.filter((architecture) => isListed(files.image(architecture)));
  if (built.length === 0 || ![files.client, files.testing, files.chart].every(isListed)) {
    throw new Error(`${list} does not list a release. Build one with npm run release.`);
  }
  for (const [name, checksum] of checksums) {
    const file = join(folder, name);
    if (!existsSync(file) || (await hashOf(file)) !== checksum)
      throw new Error(`${file} is missing or corrupt. Copy or build it again.`);
  }
  return { version, files, architectures: built };
}

/**
 * The image archives of a release that was built on another machine.
 *
 * @param {string} folder
 * @param {string} version of the release that takes them
 * @param {ReadonlySet<string>} own the architectures which that release builds itself
 * @returns {Promise<string[]>}
 */
export async function imagesToAdd(folder, version, own) {
  const other = await readRelease(folder);
  if (other.version !== version) {
    throw new Error(
      `${folder} has version ${other.version}, not ${version}. Build both from the same commit.`,
    );
  }
  const repeated = other.architectures.find((architecture) => own.has(architecture));
  if (repeated !== undefined) {
    throw new Error(
      `${folder} already has the image for ${repeated}. Give each build a different --arch.`,
    );
  }
  return other.architectures.map(other.files.image);
}
