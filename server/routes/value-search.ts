/**
 * A search in values. Values have no index, so each request filters one full page of the prefix,
 * which bounds its cost.
 */
import { decodeConsulValue } from "../../lib/input/consul-value.ts";
import type { KeyEntry, ListInput, ListPage } from "../../proposals/api.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import { expected } from "../http/json.ts";

export type ValueSearch = {
  readonly input: ListInput;
  matchesOf(page: ListPage): ListPage & { readonly searched: number };
};

/**
 * `Buffer.includes` takes linear time only for a text that fits into its Boyer-Moore tables, which
 * have 250 entries.
 */
export const TEXT_BYTES_MAX = 200;

/** @param text with one character for each byte. @throws EpoxyError badRequest */
export function valueSearch(text: string, input: ListInput): ValueSearch {
  if (text.length < 1 || text.length > TEXT_BYTES_MAX)
    throw expected("query.contains", `1 to ${TEXT_BYTES_MAX} bytes, it has ${text.length}`);
  if (input.delimiter !== "" || input.tombstones)
    throw expected("query.contains", "given without query.delimiter and query.tombstones");
  const wanted = Buffer.from(text, "latin1");
  const isMatch = ({ value }: KeyEntry): boolean => {
    if (value === null) return false;
    // The Consul gateway's header is no part of the user's value.
    const { buffer, byteOffset, byteLength } = decodeConsulValue(value)?.value ?? value;
    return Buffer.from(buffer, byteOffset, byteLength).includes(wanted);
  };
  return {
    input: { ...input, limit: fixedLimits.listEntriesMax },
    matchesOf(page) {
      const entries: KeyEntry[] = [];
      for (const [searched, entry] of page.entries.entries()) {
        if (entries.length === input.limit)
          return { ...page, entries, searched, next: entries.at(-1)?.key ?? null };
        if (isMatch(entry)) entries.push(entry);
      }
      return { ...page, entries, searched: page.entries.length };
    },
  };
}
