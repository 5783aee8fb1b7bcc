/** Writes JSON lines, the format of an export. It also runs in browsers. */
import type { EntryBytes } from "../../lib/input/entry-formats.ts";

type Listed = { readonly key: EntryBytes; readonly value: EntryBytes; readonly lease?: string };

/** A line for each key. The version is left out, since it cannot be imported. */
export function exportLines(
  entries: readonly Listed[],
  ttlMsByLease?: ReadonlyMap<string | undefined, number>,
): string {
  const lineOf = ({ key, value, lease }: Listed): string =>
    `${inJson({ key, value, lease, ttlMs: ttlMsByLease?.get(lease) })}\n`;
  return entries.map(lineOf).join("");
}

/** JSON without control characters. `JSON.stringify` leaves some, which a terminal obeys too. */
export function inJson(value: unknown): string {
  return JSON.stringify(value).replace(
    /\p{Cc}/gu,
    (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}
