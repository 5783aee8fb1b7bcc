/** The forms in which a value is shown and edited. None of them changes its content. */
import {
  fromWire,
  isWellFormed,
  toWire,
  type WireBytes,
} from "../../../epoxy-client/src/core/bytes.ts";

export type EditMode = "text" | "hex";

const VALUE_BYTES_MAX = 1024 * 1024;
export const JSON_TOKEN = /"[^"\\]*(?:\\.[^"\\]*)*"|[{}[\],:]|[^\s"{}[\],:]+/g;
/** Indentation grows with the square of the depth. */
const FORMATTED_CHARACTERS_MAX = 8 * VALUE_BYTES_MAX;
const ROW_BYTES = 16;
const HEX = Array.from({ length: 256 }, (_, byte) => byte.toString(16).padStart(2, "0"));

/** CRLF only if every line ends with it. Otherwise each CR is a character of its line. */
export function lineBreakOf(text: string): string {
  return text.includes("\r\n") && !/(?<!\r)\n/.test(text) ? "\r\n" : "\n";
}

/** Why the text is not JSON; null if it is. */
function jsonErrorOf(text: string): string | null {
  try {
    JSON.parse(text);
    return null;
  } catch (error) {
    return (error as SyntaxError).message;
  }
}

/**
 * The syntax error of a value that replaces a JSON object or array; null if it is JSON too. Other
 * JSON, such as `42`, is plain text.
 */
export function brokenJsonError(before: WireBytes | null, after: WireBytes): string | null {
  if (typeof before !== "string" || !/^\s*[{[]/.test(before) || jsonErrorOf(before) !== null)
    return null;
  return typeof after === "string" ? jsonErrorOf(after) : "it is not UTF-8";
}

/**
 * Indents JSON by copying its tokens, because parsing and printing would round large numbers and
 * drop duplicate names.
 *
 * @returns null if the text is not JSON, or is nested too deeply
 */
export function formatJson(text: string): string | null {
  if (jsonErrorOf(text) !== null) return null;
  const lineBreak = lineBreakOf(text);
  let formatted = "";
  let depth = 0;
  let last = "";
  for (const [token] of text.matchAll(JSON_TOKEN)) {
    const wasOpened = last === "{" || last === "[";
    const closes = token === "}" || token === "]";
    depth += Number(wasOpened) - Number(closes);
    if (wasOpened !== closes || last === ",") formatted += lineBreak + "  ".repeat(depth);
    formatted += token === ":" ? ": " : token;
    last = token;
    if (formatted.length > FORMATTED_CHARACTERS_MAX) return null;
  }
  return text.endsWith("\n") ? formatted + lineBreak : formatted;
}

function rowsOf(
  bytes: Uint8Array,
  format: (hex: string, row: Uint8Array, offset: number) => string,
): string {
  const rows: string[] = [];
  for (let offset = 0; offset < bytes.length; offset += ROW_BYTES) {
    const row = bytes.subarray(offset, offset + ROW_BYTES);
    rows.push(format(Array.from(row, (byte) => HEX[byte]).join(" "), row, offset));
  }
  return rows.join("\n");
}

/** Offsets, bytes and their ASCII characters. */
export function hexDump(bytes: Uint8Array): string {
  return rowsOf(bytes, (hex, row, offset) => {
    const ascii = String.fromCharCode(...row).replace(/[^ -~]/g, ".");
    return `${offset.toString(16).padStart(6, "0")}  ${hex.padEnd(3 * ROW_BYTES)} ${ascii}`;
  });
}

/** Hex if any of the values is not UTF-8. */
export function modeFor(...values: readonly (WireBytes | null)[]): EditMode {
  return values.every((value) => value === null || typeof value === "string") ? "text" : "hex";
}

export function toEditable(value: WireBytes | null, mode: EditMode): string {
  if (value === null) return "";
  if (mode === "hex") return rowsOf(fromWire(value), (hex) => hex);
  if (typeof value !== "string")
    throw new Error("the value is not UTF-8, so it can be edited only as hex");
  return value;
}

/** @throws Error if the text stands for no value that can be stored */
export function fromEditable(text: string, mode: EditMode): WireBytes {
  if (mode === "text" && !isWellFormed(text))
    throw new Error("the text has half of a surrogate pair, which UTF-8 cannot encode: remove it");
  const bytes = mode === "text" ? fromWire(text) : parseHex(text);
  checkSize(bytes.length);
  return toWire(bytes);
}

export function checkSize(bytes: number): void {
  if (bytes > VALUE_BYTES_MAX)
    throw new Error(
      `the value has ${bytes} bytes, and the limit is ${VALUE_BYTES_MAX}: make it smaller`,
    );
}

function parseHex(text: string): Uint8Array {
  const wrong = text.split("\n").findIndex((line) => /\S/.test(line.replace(/[0-9a-f]{2}/gi, "")));
  if (wrong !== -1)
    throw new Error(
      `the hex in line ${wrong + 1} is not valid: write each byte as two digits, such as 0a`,
    );
  const digits = text.replace(/\s/g, "");
  return new Uint8Array(digits.length / 2).map((_, at) =>
    Number.parseInt(digits.slice(2 * at, 2 * at + 2), 16),
  );
}
