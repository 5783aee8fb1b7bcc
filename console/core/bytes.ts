/** Keys and values are any bytes. The console keeps them as the API sends them, and converts them only for display and for URLs. */
import { fromWire, textOf, toWire, type WireBytes } from "../../epoxy-client/src/bytes.ts";

/** Characters that would be invisible, or would reorder the text around them. */
const HIDDEN = /[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}\u200b\ufeff]/gu;

/** One line of text for display. Control characters, and bytes that are not UTF-8, are shown as escapes. */
export function labelOf(bytes: WireBytes, charactersMax = Number.POSITIVE_INFINITY): string {
  const text = typeof bytes === "string" ? bytes : textOf(fromWire(bytes));
  const whole = text ?? binaryOf(bytes);
  const shown = whole.slice(0, charactersMax).replace(text === null ? /[^\x20-\x7e]/g : HIDDEN, escapeOf);
  return whole.length > charactersMax ? `${shown}…` : shown;
}

function escapeOf(character: string): string {
  const code = character.charCodeAt(0);
  if (character === "\n") return "\\n";
  return code < 256 ? `\\x${code.toString(16).padStart(2, "0")}` : `\\u${code.toString(16).padStart(4, "0")}`;
}

/** One character for each byte. Such strings compare in the order of keys, and serve as keys of maps and lists. */
export function binaryOf(bytes: WireBytes): string {
  let binary = "";
  for (const byte of fromWire(bytes)) binary += String.fromCharCode(byte);
  return binary;
}

export function fromBinary(binary: string): WireBytes {
  return toWire(Uint8Array.from(binary, (character) => character.charCodeAt(0)));
}

export function startsWith(bytes: WireBytes, prefix: WireBytes): boolean {
  return binaryOf(bytes).startsWith(binaryOf(prefix));
}
