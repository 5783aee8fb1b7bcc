/**
 * Reads a folder as one key for each file. Paths have one character for each byte, because a file's
 * name need not be UTF-8.
 */
import { readdirSync, readFileSync, readlinkSync, realpathSync, statSync } from "node:fs";
import { dirname, join, relative, sep } from "node:path";
import { toWire } from "../../epoxy-client/src/core/bytes.ts";
import { whyUnreadable } from "../../lib/input/unreadable.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import { CommandError, exit, UsageError } from "../exit.ts";
import { printable } from "./diff.ts";
import { type Checkout, GitError, isTopOfCheckout, readCheckout } from "./git.ts";
import {
  binaryName,
  checkLimits,
  createKeySet,
  type KeySet,
  type Name,
  warnOfJoinedNames,
} from "./key-set.ts";
import type { Problem } from "./problems.ts";

/** The state of one attempt to read a folder. */
type Walk = {
  readonly folder: string;
  /** The real path of `folder`. */
  readonly root: string;
  readonly prefix: Name;
  readonly trackedOnly: boolean;
  readonly keys: KeySet;
  /** The links that an update of the whole folder replaces, and the targets that were read. */
  readonly generations: Map<string, string>;
  readonly checkouts: Map<string, Checkout | null>;
  visited: number;
};

const { keyBytesMax, valueBytesMax } = fixedLimits;
/**
 * A link must not publish `.env` or `.git/config`. Kubernetes links the files of a ConfigMap
 * through `..data`, so two dots pass.
 */
const HIDDEN_TARGET = /^\.[^.]/;
/**
 * Kubernetes updates a mounted volume by pointing this link to a new generation of its files, and
 * then deletes the old one.
 */
const GENERATION_LINK = "..data";
const ATTEMPTS_MAX = 3;
/**
 * What git and file managers leave in a folder. Unlike a `.gitkeep`, it does not show that the
 * folder is meant to be empty.
 */
const METADATA = /^(\.git|\.DS_Store|\._.*|\.directory)$/s;
const LFS_POINTER =
  /^version https:\/\/git-lfs\.github\.com\/spec\/v1\r?\n(ext-.*\r?\n)*oid sha256:/;
const LFS_POINTER_BYTES_MAX = 1_024;

const bytesOf = (path: string): Buffer => Buffer.from(path, "latin1");
const resolved = (path: string): string => realpathSync.native(bytesOf(path), "latin1");

/** @throws CommandError if any part cannot be read, UsageError if a file does not fit into a key */
export function readFolder(folder: string, prefix: Name, trackedOnly = false): KeySet {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const root = reading({ folder }, "", () => resolved(binaryName(folder)));
    const generations = new Map([[binaryName(folder), root]]);
    const isCurrent = (): boolean =>
      [...generations].every(([link, target]) => orNull(() => resolved(link)) === target);
    const keys = createKeySet();
    try {
      addRoot({
        folder,
        root,
        prefix,
        trackedOnly,
        keys,
        generations,
        checkouts: new Map(),
        visited: 0,
      });
      if (isCurrent()) return keys;
    } catch (error) {
      if (isCurrent()) throw error;
    }
  }
  throw new CommandError(
    `${printable(folder)} was replaced each time that it was read, so nothing was imported. Run the import again`,
  );
}

function addRoot(walk: Walk): void {
  if (checkoutOf(walk, walk.root) === null && walk.trackedOnly)
    throw new UsageError(
      `git does not track ${shown(walk, "")}: import a folder of a checkout, or leave out --tracked-only`,
    );
  addFolder(walk, "", walk.root, []);
  if (walk.keys.values.size === 0) report(walk, "empty", "", "has no file to import.");
  warnOfJoinedNames(walk.keys, walk.prefix);
}

/**
 * @param parents the real paths of the folders that lead here.
 * @returns why the folder is skipped, if it is
 */
function addFolder(
  walk: Walk,
  name: Name,
  path: string,
  parents: readonly string[],
): string | null {
  const nameOf = (child: string): Name => (name === "" ? child : `${name}/${child}`);
  const children = reading(walk, name, () => childrenOf(walk, path));
  // Git tracks no empty folder, so this may be a submodule that is not checked out, or a mount
  // point.
  if ([...children.keys()].every((child) => METADATA.test(child)))
    return "it is an empty folder. To prune its keys, remove it";
  for (const child of checkoutOf(walk, path)?.missingIn(path) ?? []) {
    if (!child.startsWith("."))
      report(
        walk,
        "notCheckedOut",
        nameOf(child),
        "is not checked out, so its keys are not pruned. Use a checkout that is not sparse, and has its submodules.",
      );
    walk.keys.skipped.add(walk.prefix + nameOf(child));
  }
  for (const [child, childPath] of children) {
    const isHidden = child.startsWith(".");
    const reason = isHidden ? null : add(walk, nameOf(child), childPath, [...parents, path]);
    const key = walk.prefix + nameOf(child);
    if (reason !== null && !walk.keys.skipped.has(key))
      report(walk, "skipped", nameOf(child), `is skipped: ${reason}.`);
    if (isHidden || reason !== null) walk.keys.skipped.add(key);
  }
  return null;
}

/**
 * The paths of a folder's entries by their names. Those of a Kubernetes volume are all in one
 * generation.
 */
function childrenOf({ generations }: Walk, path: string): ReadonlyMap<string, string> {
  const list = (folder: string): (readonly [string, string])[] =>
    readdirSync(bytesOf(folder), "latin1")
      .sort()
      .map((child) => [child, join(folder, child)]);
  const children = new Map(list(path));
  const link = children.get(GENERATION_LINK);
  const generation = link === undefined ? null : orNull(() => resolved(link));
  if (
    link === undefined ||
    generation === null ||
    generation === link ||
    dirname(generation) !== path
  )
    return children;
  generations.set(link, generation);
  // The visible links are created and removed only after an update, so they may be those of the
  // previous generation.
  const others = [...children].filter(
    ([child, at]) =>
      orNull(() => readlinkSync(bytesOf(at), "latin1")) !== join(GENERATION_LINK, child),
  );
  return new Map([...list(generation), ...others]);
}

/** @returns why the entry is skipped, if it is */
function add(walk: Walk, name: Name, given: string, parents: readonly string[]): string | null {
  const isLeftOut = (path: string): boolean =>
    walk.trackedOnly && checkoutOf(walk, dirname(path))?.isTracked(path) !== true;
  // As in a fresh clone, the entry does not exist, so its key is pruned.
  if (isLeftOut(given)) return null;
  // Links can multiply folders without adding a key.
  checkLimits("source", ++walk.visited, 0);
  const path = reading(walk, name, () => resolved(given));
  if (parents.includes(path)) return "it is a link to a folder that contains it";
  if (!path.startsWith(join(walk.root, sep))) return "it is a link out of the folder";
  const parts = relative(walk.root, path).split(sep);
  if (parts.some((part) => HIDDEN_TARGET.test(part))) return "it is a link to a hidden file";
  if (isLeftOut(path)) return "it is a link to a file that git does not track";
  if ([given, path].some((each) => checkoutOf(walk, dirname(each))?.isIgnored(each)))
    report(
      walk,
      "ignored",
      name,
      "is part of the import, although git ignores it. Remove it, or give --tracked-only.",
    );
  const stats = reading(walk, name, () => statSync(bytesOf(path)));
  if (stats.isDirectory()) return addFolder(walk, name, path, parents);
  if (!stats.isFile()) return "it is not a regular file";
  const key = walk.prefix + name;
  if (key.length > keyBytesMax)
    throw new UsageError(
      `${shown(walk, name)}: its key has ${key.length} bytes, a key at most ${keyBytesMax}`,
    );
  if (stats.size > valueBytesMax)
    throw new UsageError(
      `${shown(walk, name)} has ${stats.size} bytes, a value at most ${valueBytesMax}`,
    );
  const value = reading(walk, name, () => readFileSync(bytesOf(path)));
  if (value.length < LFS_POINTER_BYTES_MAX && LFS_POINTER.test(value.toString("latin1")))
    report(
      walk,
      "lfsPointer",
      name,
      "is a Git LFS pointer instead of the file's content. Fetch the content with git lfs pull.",
    );
  walk.keys.set(key, toWire(value));
  return null;
}

/**
 * The innermost checkout that contains a folder. Git is asked once for the root, and once for each
 * repository below it.
 */
function checkoutOf(walk: Walk, path: string): Checkout | null {
  let checkout = walk.checkouts.get(path);
  if (checkout !== undefined) return checkout;
  try {
    checkout =
      path === walk.root || isTopOfCheckout(path)
        ? readCheckout(path)
        : checkoutOf(walk, dirname(path));
  } catch (error) {
    if (!(error instanceof GitError)) throw error;
    const name = relative(walk.root, path);
    const text = `cannot be compared with its repository (${printable(error.message)}). Make git ls-files work there, or import a copy from git archive.`;
    if (walk.trackedOnly)
      throw new CommandError(`nothing was imported, because ${shown(walk, name)} ${text}`);
    report(walk, "gitFailed", name, text);
    checkout = null;
  }
  walk.checkouts.set(path, checkout);
  return checkout;
}

function report(walk: Walk, code: Problem["code"], name: Name, text: string): void {
  walk.keys.problems.push({
    code,
    path: bytesOf(name).toString(),
    message: `${shown(walk, name)} ${text}`,
  });
}

function shown({ folder }: Pick<Walk, "folder">, name: Name): string {
  return printable(join(folder, bytesOf(name).toString()));
}

function reading<Result>(walk: Pick<Walk, "folder">, name: Name, read: () => Result): Result {
  try {
    return read();
  } catch (error) {
    const message = `${shown(walk, name)} cannot be read, so nothing was imported: ${whyUnreadable(error)}`;
    throw new CommandError(message, exit.error, { cause: error });
  }
}

/** For a path that may be no link, or a dangling one. */
function orNull(follow: () => string): string | null {
  try {
    return follow();
  } catch {
    return null;
  }
}
