/**
 * Unpacks a Debian package into Epoxy's cache. Installing it instead would start its service on the
 * host.
 */
import { execFileSync } from "node:child_process";
import { chmodSync, existsSync, mkdtempSync, readdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { messageOf } from "../../../scripts/setup/run.mjs";
import { sandboxFolder } from "./sandbox.ts";

/** @returns the folders of its programs, as a PATH */
export function unpackDebianPackage(name: string): string {
  const folder = join(sandboxFolder("debian"), name);
  if (!existsSync(folder)) unpack(name, folder);
  return ["usr/bin", "usr/sbin"].map((each) => join(folder, each)).join(":");
}

function unpack(name: string, folder: string): void {
  const cwd = mkdtempSync(`${folder}-`);
  try {
    execFileSync("apt-get", ["download", name], { cwd, stdio: "pipe" });
    for (const file of readdirSync(cwd))
      execFileSync("dpkg", ["--extract", file, "root"], { cwd, stdio: "pipe" });
    chmodSync(join(cwd, "root"), 0o755);
    renameSync(join(cwd, "root"), folder);
  } catch (error) {
    throw new Error(
      `Debian's package ${name} could not be unpacked: run apt-get update, or unpack it into ${folder}\n${messageOf(error)}`,
    );
  } finally {
    rmSync(cwd, { recursive: true, force: true });
  }
}
