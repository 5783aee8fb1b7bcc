/** Writes JSON lines, the format of an export. It also runs in browsers. */
import type { EntryBytes } from "../../lib/input/entry-formats.ts";

type Listed = { readonly key: EntryBytes; readonly value: EntryBytes; readonly lease?: string };

/** A line for each key. The version is left out, since it cannot be imported. */
export function exportLines(
  entries: readonly Listed[],
  ttlMsByLease?: ReadonlyMap<string | undefined, number>,
): string {
  const lineOf = ({ key, value, lease }: Listed): string =>
    `${JSON.stringify({ key, value, lease, ttlMs: ttlMsByLease?.get(lease) })}\n`;
  return withoutControls(entries.map(lineOf).join(""));
}

/** JSON without control characters. */
export function inJson(value: unknown): string {
  return withoutControls(JSON.stringify(value));
}

/** Escapes the control characters that `JSON.stringify` leaves, which a terminal obeys too. */
function withoutControls(json: string): string {
  return json.replace(/[\x7f-\x9f]/g, (char) => `\\u00${char.charCodeAt(0).toString(16)}`);
}
