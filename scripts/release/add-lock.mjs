import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gunzipSync, gzipSync } from "node:zlib";
import { root } from "../setup/run.mjs";
import { outputOf } from "../tools.mjs";

/**
 * Adds package-lock.json to the server's archive, so that `npm ci` installs the tested versions. No
 * version of npm packs that file, and npm 12 neither packs nor reads an npm-shrinkwrap.json.
 *
 * @param {string} archive
 */
export function addLock(archive) {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-pack-"));
  const tar = join(folder, "archive.tar");
  const member = "package/package-lock.json";
  // Root keeps the owner of a file that it extracts, and no other user of a server may change the
  // lock file.
  const owner = outputOf("tar", "--version")?.includes("bsdtar")
    ? ["--uid=0", "--gid=0"]
    : ["--owner=0", "--group=0"];
  try {
    mkdirSync(join(folder, "package"));
    writeFileSync(join(folder, member), readFileSync(join(root, "package-lock.json")), {
      mode: 0o644,
    });
    writeFileSync(tar, gunzipSync(readFileSync(archive)));
    execFileSync("tar", ["-rf", tar, ...owner, "--numeric-owner", "-C", folder, member]);
    writeFileSync(archive, gzipSync(readFileSync(tar)));
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}
