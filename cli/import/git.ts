/**
 * Asks git what it tracks and ignores in a folder. Paths are absolute and real, with one character
 * for each byte.
 */
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { io } from "../io.ts";
import { normalized } from "./key-set.ts";

export type Checkout = {
  /**
   * The names in a folder that a sparse checkout leaves out, or that are submodules and not checked
   * out.
   */
  missingIn(folder: string): Iterable<string>;
  /** A folder is tracked if a file in it is. */
  isTracked(path: string): boolean;
  isIgnored(path: string): boolean;
};

export class GitError extends Error {}

const OUTPUT_BYTES_MAX = 256 * 2 ** 20;
const SKIP_WORKTREE_TAG = "S";
const SUBMODULE_MODE = "160000";
/**
 * A hook inherits these variables, which would make git take any folder for the top of the hook's
 * repository.
 */
const WITHOUT_REPOSITORY = {
  GIT_DIR: undefined,
  GIT_WORK_TREE: undefined,
  GIT_INDEX_FILE: undefined,
};

const exists = (path: string): boolean => existsSync(Buffer.from(path, "latin1"));

export function isTopOfCheckout(folder: string): boolean {
  return exists(join(folder, ".git"));
}

/**
 * @returns null if the folder is in no checkout, or is ignored as a whole, as the output of a build
 *   is.
 * @throws GitError
 */
export function readCheckout(folder: string): Checkout | null {
  if (!withParents(folder).some(isTopOfCheckout)) return null;
  const index = git(folder, "ls-files", "-z", "-t", "--stage");
  if (
    index === null ||
    (index.length === 0 && !isTopOfCheckout(folder) && git(folder, "check-ignore", ".")?.length)
  )
    return null;
  // Names are compared in one form, because git on macOS composes those that the file system has
  // decomposed.
  const tracked = new Set<string>();
  const missing = new Map<string, Set<string>>();
  for (const entry of index) {
    const [tag, mode] = entry.split(" ");
    const path = resolve(folder, entry.slice(entry.indexOf("\t") + 1));
    for (let each = normalized(path); !tracked.has(each); each = dirname(each)) tracked.add(each);
    const isSparse = tag === SKIP_WORKTREE_TAG && !exists(path);
    if (isSparse || (mode === SUBMODULE_MODE && exists(path) && !isTopOfCheckout(path))) {
      const outermost = withParents(path).find((each) => exists(dirname(each))) ?? path;
      const parent = normalized(dirname(outermost));
      missing.set(parent, (missing.get(parent) ?? new Set<string>()).add(basename(outermost)));
    }
  }
  const others = git(folder, "ls-files", "-z", "--others", "--ignored", "--exclude-standard") ?? [];
  const ignored = new Set(others.map((name) => normalized(resolve(folder, name))));
  return {
    missingIn: (path) => missing.get(normalized(path)) ?? [],
    isTracked: (path) => tracked.has(normalized(path)),
    isIgnored: (path) => ignored.has(normalized(path)),
  };
}

function withParents(path: string): string[] {
  return dirname(path) === path ? [path] : [path, ...withParents(dirname(path))];
}

/** @returns the records of the output, or null outside of a repository */
function git(folder: string, ...args: readonly string[]): string[] | null {
  // Reading a folder must not run a program that its repository names.
  const { status, stdout, stderr, error } = spawnSync("git", ["-c", "core.fsmonitor=", ...args], {
    cwd: Buffer.from(folder, "latin1").toString(),
    env: { ...io().env, ...WITHOUT_REPOSITORY, LC_ALL: "C" },
    maxBuffer: OUTPUT_BYTES_MAX,
  });
  if (error !== undefined)
    throw new GitError(
      (error as NodeJS.ErrnoException).code === "ENOENT" ? "git was not found" : error.message,
    );
  // A search without a match exits with 1, and prints no error.
  if (status === 0 || (status === 1 && stderr.length === 0))
    return stdout.toString("latin1").split("\0").filter(Boolean);
  if (stderr.includes("not a git repository (or any")) return null;
  throw new GitError(stderr.toString().split("\n")[0]);
}
