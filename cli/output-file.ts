/**
 * Finds out what a FILE on the command line is: a regular file, perhaps behind links, or a pipe or
 * device.
 */
import { readlink, realpath, stat } from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";
import { refuseGarbled } from "./context.ts";
import { CommandError } from "./exit.ts";

/**
 * `file`: a regular file, whose `mode` is null if it does not exist yet. `descriptor`: a file
 * descriptor of this process. `stream`: a pipe or device.
 */
export type Place =
  | { readonly kind: "file"; readonly path: string; readonly mode: number | null }
  | { readonly kind: "descriptor"; readonly fd: number }
  | { readonly kind: "stream"; readonly path: string };

/** Linux follows the same number of links. */
const LINKS_MAX = 40;

/**
 * Follows the links of a path. `/dev/stdout` and similar paths are links to a file descriptor. They
 * must not be opened again: that would fail for a socket, and would write a regular file from its
 * start.
 *
 * @param standard the file descriptor for `-`
 * @throws UsageError if the name is not UTF-8, CommandError if it is a folder. Any other problem
 *   shows when the file is opened
 */
export async function resolvePlace(file: string, standard: 0 | 1): Promise<Place> {
  if (file === "-") return { kind: "descriptor", fd: standard };
  refuseGarbled([file]);
  let path = file;
  for (let links = 0; links < LINKS_MAX; links++) {
    const folder = await realpath(dirname(path)).catch(() => null);
    if (folder === null) break;
    path = join(folder, basename(path));
    const isOurs = folder === "/dev/fd" || folder === `/proc/${process.pid}/fd`;
    if (isOurs && /^\d+$/.test(basename(path)))
      return { kind: "descriptor", fd: Number(basename(path)) };
    const next = await readlink(path).catch(() => null);
    if (next === null) break;
    path = resolve(folder, next);
  }
  const found = await stat(path).catch(() => null);
  if (found?.isDirectory() === true || file.endsWith("/"))
    throw new CommandError(`${file} is a folder: give the name of a file in it`);
  return found === null || found.isFile()
    ? { kind: "file", path, mode: found?.mode ?? null }
    : { kind: "stream", path };
}
