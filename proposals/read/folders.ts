/** The folders into which a delimiter groups the keys of a list. */

import { fixedLimits } from "../../protocol/limits.ts";
import type { Key } from "../../protocol/types.ts";

/** The key up to the first delimiter after the prefix; null if it has none there. */
export function folderOf(key: Key, prefix: string, delimiter: string): Key | null {
  const at = delimiter === "" ? -1 : key.indexOf(delimiter, prefix.length);
  return at < 0 ? null : (key.slice(0, at + delimiter.length) as Key);
}

/** The last key that could be in the folder. */
export function lastOf(folder: Key): Key {
  return folder.padEnd(fixedLimits.keyBytesMax, "\xff") as Key;
}
