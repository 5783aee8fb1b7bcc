// Installs a program from its official download.
import { createHash } from "node:crypto";
import { createReadStream, createWriteStream, readFileSync } from "node:fs";
import { join } from "node:path";
import { pipeline } from "node:stream/promises";
import { onPath } from "../tools.mjs";
import { publish, withScratchFolder } from "./cache.mjs";
import { run } from "./run.mjs";

/** Short, because a firewall that drops packets delays the next source by this much. */
const connectSeconds = 5;
const downloadMs = 10 * 60_000;

/**
 * Nothing of the archive is unpacked or run unless its checksum is right.
 *
 * @param {import("./run.mjs").Job} job
 * @param {import("./programs.mjs").Archive} archive
 * @param {readonly string[]} files the programs to take from it
 */
export function installFromDownload(job, { url, folder: inArchive, sha256 }, files) {
  const members = files.map((file) => join(inArchive, file));
  return withScratchFolder(async (folder) => {
    const file = join(folder, "archive.tar.gz");
    await download(job, url, file);
    if (sha256 === null) await download(job, `${url}.sha256`, `${file}.sha256`);
    const expected = sha256 ?? /\b[0-9a-f]{64}\b/.exec(readFileSync(`${file}.sha256`, "utf8"))?.[0];
    const hash = createHash("sha256");
    await pipeline(createReadStream(file), hash);
    const actual = hash.digest("hex");
    if (actual !== expected)
      throw new Error(
        `${url} has the SHA-256 ${actual}, but the release has ${expected ?? "none"}`,
      );
    await run(job, ["tar", "-xzf", file, "--no-same-owner", "-C", folder, ...members]);
    // The binary may need libraries that this system lacks.
    for (const member of members) await run(job, [join(folder, member), "--version"]);
    for (const member of members) publish(join(folder, member));
  });
}

/**
 * Prefers curl, which uses the machine's proxy and its trusted certificates. Node's fetch does not.
 *
 * @param {import("./run.mjs").Job} job
 * @param {string} url
 * @param {string} file
 */
async function download(job, url, file) {
  if (onPath("curl") !== null) {
    const limits = [
      "--connect-timeout",
      `${connectSeconds}`,
      "--speed-limit",
      "1000",
      "--speed-time",
      "30",
    ];
    await run(job, ["curl", "-fsSL", ...limits, "-o", file, url]);
    return;
  }
  const response = await fetch(url, {
    signal: AbortSignal.any([job.signal, AbortSignal.timeout(downloadMs)]),
  });
  if (!response.ok || response.body === null)
    throw new Error(`${url} responded with ${response.status}`);
  await pipeline(response.body, createWriteStream(file));
}
