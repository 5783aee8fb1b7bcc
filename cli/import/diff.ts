/** The difference between two values, as the hunks of a unified diff without context lines. */
import { fromWire, textOf, type WireBytes } from "../../epoxy-client/src/bytes.ts";
import { flagsOf, withoutHeader } from "../../epoxy-client/src/consul-header.ts";

/** Bounds the quadratic search for common lines. Beyond it, all lines from the first to the last change are one hunk. */
const CELLS_MAX = 4_000_000;

/** Escapes what could hide or forge a line of a review. A pipe needs that too, because the log of a CI job obeys escape sequences. */
export function printable(text: string): string {
  return text.replace(/(?!\t)[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, (char) => {
    const hex = (char.codePointAt(0) ?? 0).toString(16);
    return hex.length <= 2 ? `\\x${hex.padStart(2, "0")}` : `\\u{${hex}}`;
  });
}

/** The header of the Consul gateway is not text, and would hide the changed lines. */
export function diffOf(previous: WireBytes, value: WireBytes): string[] {
  const [before, after] = [flagsOf(previous), flagsOf(value)];
  const hunks = hunksOf(fromWire(withoutHeader(previous)), fromWire(withoutHeader(value)));
  return before === after ? hunks : [`\\ Consul flags: ${before} before, ${after} after`, ...hunks];
}

function hunksOf(from: Uint8Array, to: Uint8Array): string[] {
  const [before, after] = [linesOf(from), linesOf(to)];
  if (before === null || after === null) return [`\\ Binary value: ${from.length} bytes before, ${to.length} after`];
  let start = 0;
  while (start < before.length && before[start] === after[start]) start++;
  while (Math.min(before.length, after.length) > start && before.at(-1) === after.at(-1)) {
    before.pop();
    after.pop();
  }
  const [a, b] = [before.slice(start), after.slice(start)];
  const range = (at: number, end: number): string => `${start + at + Number(end > at)},${end - at}`;
  let [i, j] = [0, 0];
  return [...commonLines(a, b), [a.length, b.length] as const].flatMap(([endA, endB]) => {
    const hunk = [`@@ -${range(i, endA)} +${range(j, endB)} @@`, ...marked("-", a.slice(i, endA)), ...marked("+", b.slice(j, endB))];
    [i, j] = [endA + 1, endB + 1];
    return hunk.length > 1 ? hunk : [];
  });
}

/** Each line with its line feed, or null for a binary value. */
function linesOf(bytes: Uint8Array): string[] | null {
  const text = bytes.includes(0) ? null : textOf(bytes);
  return text === null ? null : (text.match(/[^\n]+\n?|\n/g) ?? []);
}

function marked(sign: string, lines: readonly string[]): string[] {
  return lines.flatMap((line) =>
    line.endsWith("\n") ? [sign + printable(line.slice(0, -1))] : [sign + printable(line), "\\ No newline at end of value"],
  );
}

/** The indexes of a longest common subsequence. */
function* commonLines(a: readonly string[], b: readonly string[]): Generator<readonly [number, number]> {
  if (a.length * b.length > CELLS_MAX) return;
  const width = b.length + 1;
  const lengths = new Uint16Array((a.length + 1) * width);
  const at = (i: number, j: number): number => lengths[i * width + j] ?? 0;
  for (let i = a.length - 1; i >= 0; i--)
    for (let j = b.length - 1; j >= 0; j--)
      lengths[i * width + j] = a[i] === b[j] ? at(i + 1, j + 1) + 1 : Math.max(at(i + 1, j), at(i, j + 1));
  for (let [i, j] = [0, 0]; i < a.length && j < b.length; ) {
    if (a[i] === b[j]) yield [i++, j++];
    else if (at(i + 1, j) >= at(i, j + 1)) i++;
    else j++;
  }
}
