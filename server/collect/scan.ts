/** Computes summaries from the store's records. */
import { countTogether } from "../../proposals/core/page-size.ts";
import type { ScanStore } from "../../proposals/ports.ts";
import type { Limits } from "../../protocol/limits.ts";
import type { Block } from "./blocks.ts";
import { isTextKey, type KeyRange, predecessorOf } from "./ranges.ts";
import { addSummaries, EMPTY_SUMMARY, type Summary, summaryOfKey } from "./summary.ts";

/** The most records in a block. A write makes the next read scan them again. */
export const BLOCK_RECORDS = 128;

/** A range among the keys with this prefix. */
export type PrefixRange = KeyRange & { readonly prefix: string };
/** A range with the names of all its keys and tombstones. */
type Names = KeyRange & { readonly keys: readonly string[] };

/** Shortens the range if it has more than `limit` names. */
export async function scanNames(
  store: Pick<ScanStore, "recordIds">,
  { prefix, from, before }: PrefixRange,
  limit: number,
): Promise<Names> {
  const after = from === prefix ? null : predecessorOf(from);
  const keys = (await store.recordIds("value", { prefix, after, limit: limit + 1 })).filter(
    (key) => key < before,
  );
  return { from, before: keys[limit] ?? before, keys: keys.slice(0, limit) };
}

/**
 * At least one block. The blocks end before the range does if the values exceed the size of a page.
 */
export async function readBlocks(
  store: Pick<ScanStore, "read">,
  { from, before, keys }: Names,
  limits: Limits,
): Promise<Block[]> {
  const summaries: Summary[] = [];
  for (let bytes = 0; summaries.length < keys.length && bytes <= limits.pageBytesMax; ) {
    const some = keys.slice(
      summaries.length,
      summaries.length + countTogether(summaries.length, bytes, limits.pageBytesMax),
    );
    for (const [i, state] of (await store.read("value", some)).entries()) {
      const key = some[i] as string;
      bytes += state?.value?.byteLength ?? 0;
      summaries.push(
        state === null || !isTextKey(key) ? EMPTY_SUMMARY : summaryOfKey(key, state.version),
      );
    }
  }
  // Blocks of equal size have room to grow. Otherwise each new key in a full block would split off
  // a block of its own.
  const count = Math.max(1, Math.ceil(summaries.length / BLOCK_RECORDS));
  const startOf = (block: number): number => Math.floor((block * summaries.length) / count);
  return Array.from({ length: count }, (_, i) => {
    const start = startOf(i);
    const end = startOf(i + 1);
    const { sum, hash } = summaries.slice(start, end).reduce(addSummaries, EMPTY_SUMMARY);
    return {
      from: i === 0 ? from : (keys[start] as string),
      before: keys[end] ?? before,
      sum,
      hash,
      records: end - start,
    };
  });
}
