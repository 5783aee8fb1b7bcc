/**
 * The mounts that keep a sandbox from writing to the host's folders, and let it read the checkout
 * and its programs.
 */
import { statSync } from "node:fs";
import { dirname, relative } from "node:path";
import { quote } from "./shell.ts";

/**
 * A script that mounts an empty tmpfs on each folder, and mounts the kept folders below it again at
 * their paths.
 */
export function coverScript(folders: readonly string[], kept: readonly string[]): string {
  return folders
    .flatMap((folder) => [
      // The working directory still refers to the covered folder.
      `cd ${quote(folder)}`,
      `mount -n -t tmpfs tmpfs ${quote(folder)}`,
      ...kept
        .filter((path) => path.startsWith(`${folder}/`))
        .map(
          (path) =>
            `mkdir -p ${quote(path)}; mount -n --no-canonicalize --rbind ${quote(`./${relative(folder, path)}`, path)}`,
        ),
    ])
    .concat("cd /")
    .join("\n");
}

/** The outermost folders above the paths that other users cannot enter, such as root's home. */
export function privateAncestors(paths: readonly string[]): string[] {
  const isPrivate = (folder: string) => (statSync(folder).mode & 0o001) === 0;
  return [...new Set(paths.flatMap((path) => ancestors(path).find(isPrivate) ?? []))];
}

function ancestors(path: string): string[] {
  const parent = dirname(path);
  return parent === "/" ? [] : [...ancestors(parent), parent];
}
