/**
 * Half-open ranges of keys, and their conversion to and from the exclusive cursors of lists.
 * Strings have one character per byte.
 */
import { isUtf8 } from "node:buffer";
import { fixedLimits } from "../../protocol/limits.ts";
import type { Key } from "../../protocol/types.ts";

export type KeyRange = { readonly from: string; readonly before: string };

/** It sorts after every key. */
export const END = "\u0100";

export const minOf = (a: string, b: string): string => (a < b ? a : b);
export const maxOf = (a: string, b: string): string => (a < b ? b : a);

/** The lowest string above all keys with this prefix. */
export function prefixEnd(prefix: string): string {
  let last = prefix.length - 1;
  while (prefix[last] === "\xff") last--;
  return last < 0 ? END : prefix.slice(0, last) + String.fromCharCode(prefix.charCodeAt(last) + 1);
}

/** The lowest possible key above this one. */
export function successorOf(key: string): string {
  return key.length < fixedLimits.keyBytesMax ? `${key}\0` : prefixEnd(key);
}

/** The highest possible key below this one; null below the first. */
export function predecessorOf(key: string): Key | null {
  if (key === "") return null;
  const head = key.slice(0, -1);
  const last = key.charCodeAt(key.length - 1);
  return (
    last === 0
      ? head
      : (head + String.fromCharCode(last - 1)).padEnd(fixedLimits.keyBytesMax, "\xff")
  ) as Key;
}

/** Whether Consul's API can name this key. The empty key has the members of the cluster. */
export function isTextKey(key: string): boolean {
  return key !== "" && (!/[\x80-\xff]/.test(key) || isUtf8(Buffer.from(key, "latin1")));
}
