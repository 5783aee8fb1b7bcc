/** The builds of earlier releases, from the git history. */
import { execFile, execFileSync } from "node:child_process";
import { existsSync, mkdirSync, rmSync, symlinkSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { promisify } from "node:util";
import { root } from "../../../scripts/setup/run.mjs";
import { hangTimeoutMs } from "../../support/wait.ts";

/** 0.1.0, a build between it and 0.2.0, 0.2.0, 0.3.0, 0.4.0, 0.5.0, 0.6.0 and 0.7.0. */
export const releases = [
  "45021fa",
  "c018463",
  "35da3269",
  "74b961ca",
  "cb59a565",
  "88728a75",
  "168659ef",
  "290e9513",
];

/** A checkout of the commit with its build. It is kept for the next time. */
export function builtAt(name: string): string {
  const id = execFileSync("git", ["rev-parse", "--short=12", `${name}^{commit}`], {
    cwd: root,
    encoding: "utf8",
  }).trim();
  const checkout = join(root, ".epoxy", "released", id);
  if (existsSync(join(checkout, "dist"))) return checkout;
  rmSync(checkout, { recursive: true, force: true });
  mkdirSync(checkout, { recursive: true });
  const archive = execFileSync("git", ["archive", id], { cwd: root, maxBuffer: 2 ** 30 });
  execFileSync("tar", ["-x", "-C", checkout], { input: archive });
  // This build has the packages of every earlier release.
  symlinkSync(join(root, "node_modules"), join(checkout, "node_modules"));
  execFileSync(process.execPath, [join(checkout, "scripts", "build.mjs")], {
    cwd: checkout,
    stdio: "inherit",
  });
  return checkout;
}

/**
 * Returns what the command printed, and throws unless it succeeds.
 * @param program the `epoxy.mjs` of a build
 */
export async function runEpoxy(program: string, ...words: string[]): Promise<string> {
  const options = { timeout: hangTimeoutMs };
  return (await promisify(execFile)(process.execPath, [program, ...words], options)).stdout;
}

/** Resolves the public import path, because the file behind it differs between releases. */
export function clientOf(checkout: string): string {
  return pathToFileURL(createRequire(join(checkout, "package.json")).resolve("epoxy/client")).href;
}
