/** The difference between two values, as the hunks of a unified diff without context lines. */

import { type StructuredPatchHunk, structuredPatch } from "diff";
import { fromWire, textOf, type WireBytes } from "../../epoxy-client/src/core/bytes.ts";
import { flagsOf, withoutHeader } from "../../epoxy-client/src/history/consul-header.ts";
import { quantity } from "../../lib/input/quantity.ts";

/**
 * Bounds the quadratic search for common lines. With more changed lines, the whole value is one
 * hunk.
 */
const EDITS_MAX = 1_000;
const NO_NEWLINE = "\\ No newline at end of value";

/**
 * Escapes what could hide or forge a line of a review. A pipe needs that too, because the log of a
 * CI job obeys escape sequences.
 */
export function printable(text: string): string {
  return text.replace(/(?!\t)[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, (char) => {
    const hex = (char.codePointAt(0) ?? 0).toString(16);
    return hex.length <= 2 ? `\\x${hex.padStart(2, "0")}` : `\\u{${hex}}`;
  });
}

/** The header of the Consul gateway is not text, and would hide the changed lines. */
export function diffOf(previous: WireBytes, value: WireBytes): string[] {
  const before = flagsOf(previous);
  const after = flagsOf(value);
  const hunks = hunksOf(fromWire(withoutHeader(previous)), fromWire(withoutHeader(value)));
  return before === after ? hunks : [`\\ Consul flags: ${before} before, ${after} after`, ...hunks];
}

function hunksOf(from: Uint8Array, to: Uint8Array): string[] {
  const [before = null, after = null] = [from, to].map((bytes) =>
    bytes.includes(0) ? null : textOf(bytes),
  );
  if (before === null || after === null)
    return [`\\ Binary value: ${quantity(from.length, "byte")} before, ${to.length} after`];
  const patch = structuredPatch("", "", before, after, "", "", {
    context: 0,
    maxEditLength: EDITS_MAX,
  });
  const hunks = patch?.hunks ?? [replaceAll(before, after)];
  const range = (start: number, lines: number): string =>
    `${lines === 0 ? start - 1 : start},${lines}`;
  return hunks.flatMap(({ oldStart, oldLines, newStart, newLines, lines }) => [
    `@@ -${range(oldStart, oldLines)} +${range(newStart, newLines)} @@`,
    ...lines.map((line) => (line.startsWith("\\") ? NO_NEWLINE : printable(line))),
  ]);
}

function replaceAll(before: string, after: string): StructuredPatchHunk {
  const [removed = [], added = []] = [before, after].map(
    (text): string[] => text.match(/[^\n]+\n?|\n/g) ?? [],
  );
  const lines = [...marked("-", removed), ...marked("+", added)];
  return { oldStart: 1, oldLines: removed.length, newStart: 1, newLines: added.length, lines };
}

function marked(sign: string, lines: readonly string[]): string[] {
  return lines.flatMap((line) =>
    line.endsWith("\n") ? sign + line.slice(0, -1) : [sign + line, NO_NEWLINE],
  );
}
