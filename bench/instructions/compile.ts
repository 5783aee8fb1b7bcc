/**
 * Compiles the counted program as the build compiles a server. A loader such as tsx would add its
 * own instructions to many calls.
 */
import { execFileSync } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { packageRoot } from "../../cli/package-root.ts";
import type { Scope } from "../paired/run.ts";

/** @returns the path of the program */
export function compile(scope: Scope): string {
  // Below node_modules, so that its imports are resolved.
  const cache = join(packageRoot, "node_modules", ".cache", "epoxy");
  mkdirSync(cache, { recursive: true });
  const target = mkdtempSync(join(cache, "instructions-"));
  scope.defer(() => rmSync(target, { recursive: true, force: true }));
  const tsc = join(packageRoot, "node_modules", "typescript", "bin", "tsc");
  execFileSync(
    process.execPath,
    [tsc, "-p", join(packageRoot, "bench", "instructions"), "--outDir", target],
    { stdio: "inherit" },
  );
  for (const asset of ["store/redis", "package.json"])
    cpSync(join(packageRoot, asset), join(target, asset), {
      recursive: true,
      filter: (file) => !file.endsWith(".ts"),
    });
  return join(target, "bench", "instructions", "counted", "main.js");
}
