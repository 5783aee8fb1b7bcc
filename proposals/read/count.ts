/** Counts keys by their names in the store's index, and loads no record. */

import type { Key } from "../../protocol/types.ts";
import type { ListInput, ListPage } from "../api.ts";
import type { Context } from "../core/context.ts";
import { namesTogether, READ_TOGETHER } from "../core/page-size.ts";
import { folderOf, lastOf } from "./folders.ts";

/** About as many as a full page of a list takes, so that a count needs no longer timeout. */
const READS_MAX = 16;

/** A page with a `count`. Null if the index of live keys is incomplete, and so has tombstones. */
export async function countPage(
  { store, limits }: Pick<Context, "store" | "limits">,
  { prefix, after, limit, delimiter, tombstones }: Omit<ListInput, "read">,
): Promise<ListPage | null> {
  let count = 0;
  let bytes = 0;
  let next = after;
  let together = READ_TOGETHER.most;
  for (let reads = 0; reads < READS_MAX; reads++) {
    const range = { prefix, after: next, limit: Math.min(together, limit - count + 1) };
    const keys = await (tombstones ? store.recordIds("value", range) : store.liveKeys(range));
    if (keys === null) return null;
    let hasFolder = false;
    for (const key of keys as Key[]) {
      // Skips the members key, which is empty, and the rest of a folder that was counted.
      if (key <= (next ?? "")) continue;
      bytes += key.length;
      if (count === limit || (count > 0 && bytes > limits.pageBytesMax))
        return { entries: [], folders: [], count, next };
      count++;
      const folder = folderOf(key, prefix, delimiter);
      hasFolder ||= folder !== null;
      next = folder === null ? key : lastOf(folder);
    }
    if (keys.length < range.limit) return { entries: [], folders: [], count, next: null };
    together = hasFolder ? READ_TOGETHER.most : namesTogether(keys);
  }
  return { entries: [], folders: [], count, next };
}
