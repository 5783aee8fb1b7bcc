import { existsSync, readFileSync } from "node:fs";

/** The paths that were posted to the peer ports so far, in order, as hook.mjs records them. */
export function postedPaths(buildsFile: string): string[] {
  const file = `${buildsFile}.paths`;
  return existsSync(file) ? readFileSync(file, "utf8").split("\n").slice(0, -1) : [];
}
