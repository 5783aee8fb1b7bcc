/** Reads a folder as one key for each file. Paths have one character for each byte, because a file's name need not be UTF-8. */
import { readdirSync, readFileSync, realpathSync, statSync } from "node:fs";
import { join, sep } from "node:path";
import { toWire } from "../../epoxy-client/src/core/bytes.ts";
import { whyUnreadable } from "../../input/unreadable.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import { CommandError, exit, UsageError } from "../exit.ts";
import { printable } from "./diff.ts";
import { binaryName, checkLimits, createKeySet, type KeySet, type Name, warnOfJoinedNames } from "./key-set.ts";

const { keyBytesMax, valueBytesMax } = fixedLimits;
/** A link must not publish `.env` or `.git/config`. Kubernetes links the files of a ConfigMap through `..data`, so two dots pass. */
const HIDDEN_TARGET = /^\.[^.]/;

const bytesOf = (path: string): Buffer => Buffer.from(path, "latin1");
const resolved = (path: string): string => realpathSync.native(bytesOf(path), "latin1");

/** @throws CommandError if any part cannot be read, UsageError if a file does not fit into a key */
export function readFolder(folder: string, prefix: Name): KeySet {
  const keys = createKeySet();
  const shown = (name: Name): string => printable(join(folder, bytesOf(name).toString()));
  const reading = <Result>(name: Name, read: () => Result): Result => {
    try {
      return read();
    } catch (error) {
      throw new CommandError(`${shown(name)} cannot be read, so nothing was imported: ${whyUnreadable(error)}`, exit.error, {
        cause: error,
      });
    }
  };
  const root = reading("", () => resolved(binaryName(folder)));
  const inside = join(root, sep);
  let visited = 0;

  /** @param parents the real paths of the folders that lead here. @returns why the folder is skipped, if it is */
  function addFolder(name: Name, path: string, parents: readonly string[]): string | null {
    const children = reading(name, () => readdirSync(bytesOf(path), "latin1")).sort();
    // Git tracks no empty folder, so this may be a submodule that is not checked out, or a mount point.
    if (children.every((child) => child === ".git")) return "it is an empty folder. To prune its keys, remove it";
    for (const child of children) {
      const childName = name === "" ? child : `${name}/${child}`;
      const isHidden = child.startsWith(".");
      const reason = isHidden ? null : add(childName, join(path, child), [...parents, path]);
      if (isHidden || reason !== null) keys.skipped.add(prefix + childName);
      if (reason !== null) keys.warnings.push(`${shown(childName)} is skipped: ${reason}.`);
    }
    return null;
  }

  /** @returns why the entry is skipped, if it is */
  function add(name: Name, given: string, parents: readonly string[]): string | null {
    // Links can multiply folders without adding a key.
    checkLimits("source", ++visited, 0);
    const path = reading(name, () => resolved(given));
    if (parents.includes(path)) return "it is a link to a folder that contains it";
    if (!path.startsWith(inside)) return "it is a link out of the folder";
    const parts = path.slice(inside.length).split(sep);
    if (parts.some((part) => HIDDEN_TARGET.test(part))) return "it is a link to a hidden file";
    const stats = reading(name, () => statSync(bytesOf(path)));
    if (stats.isDirectory()) return addFolder(name, path, parents);
    if (!stats.isFile()) return "it is not a regular file";
    const key = prefix + name;
    if (key.length > keyBytesMax) throw new UsageError(`${shown(name)}: its key has ${key.length} bytes, a key at most ${keyBytesMax}`);
    if (stats.size > valueBytesMax) throw new UsageError(`${shown(name)} has ${stats.size} bytes, a value at most ${valueBytesMax}`);
    keys.set(key, toWire(reading(name, () => readFileSync(bytesOf(path)))));
    return null;
  }

  addFolder("", root, []);
  warnOfJoinedNames(keys, prefix);
  return keys;
}
