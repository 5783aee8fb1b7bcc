/**
 * Keys and values are any bytes. The console keeps them as the API sends them, and converts them
 * only for display and for URLs.
 */
import { fromWire, textOf, toWire, type WireBytes } from "../../epoxy-client/src/core/bytes.ts";
import { fixedLimits } from "../../protocol/limits.ts";

/** Characters that would be invisible, or would reorder the text around them. */
const HIDDEN = /[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}\u200b\ufeff]/gu;
/**
 * A name must also differ from its look-alikes: other invisible characters, other kinds of space,
 * and spaces that nothing delimits.
 */
const HIDDEN_IN_NAMES =
  /(?! )[\p{Cc}\p{Cf}\p{Z}\p{Default_Ignorable_Code_Point}\u2800]|(?<=^|[ /]) | (?=$|[ /])/gu;
const BACKSLASH_LIKE_ESCAPE = /\\(?=n|x[\da-f]{2}|u[\da-f]{4}|u\{)/g;

/**
 * A key or another name, on one line. What could be overlooked or mistaken, and bytes that are not
 * UTF-8, are shown as escapes.
 */
export function labelOf(bytes: WireBytes, charactersMax = Number.POSITIVE_INFINITY): string {
  return shortened(bytes, charactersMax, (text, isUtf8) => {
    const unambiguous = text.replace(BACKSLASH_LIKE_ESCAPE, escapeOf);
    return markHidden(isUtf8 ? unambiguous : escapeBytes(unambiguous));
  });
}

/**
 * A value, on one line. Only control characters and bytes that are not UTF-8 are escaped, so that
 * prose and emoji stay readable.
 */
export function lineOf(bytes: WireBytes, charactersMax = Number.POSITIVE_INFINITY): string {
  return shortened(bytes, charactersMax, (text, isUtf8) =>
    isUtf8 ? text.replace(HIDDEN, escapeOf) : escapeBytes(text),
  );
}

export function hasHiddenCharacters(name: string): boolean {
  return markHidden(name) !== name;
}

function shortened(
  bytes: WireBytes,
  charactersMax: number,
  escaped: (text: string, isUtf8: boolean) => string,
): string {
  const text = typeof bytes === "string" ? bytes : textOf(fromWire(bytes));
  const whole = text ?? binaryOf(bytes);
  return (
    escaped(whole.slice(0, charactersMax), text !== null) +
    (whole.length > charactersMax ? "…" : "")
  );
}

function markHidden(name: string): string {
  const marked = name.replace(HIDDEN_IN_NAMES, escapeOf);
  // A letter with a combining accent looks like the precomposed letter.
  return name.normalize() === name ? marked : marked.replace(/\p{M}/gu, escapeOf);
}

function escapeBytes(binary: string): string {
  return binary.replace(/[^ -~]/g, (byte) =>
    byte < "\x80" ? escapeOf(byte) : `\\x${byte.charCodeAt(0).toString(16)}`,
  );
}

/** `\xNN` always stands for one byte, so only ASCII characters get that form. */
function escapeOf(character: string): string {
  const code = character.codePointAt(0) ?? 0;
  const hex = code.toString(16);
  if (character === "\n") return "\\n";
  return code < 0x80
    ? `\\x${hex.padStart(2, "0")}`
    : code <= 0xffff
      ? `\\u${hex.padStart(4, "0")}`
      : `\\u{${hex}}`;
}

/**
 * One character for each byte. Such strings compare in the order of keys, and serve as keys of maps
 * and lists.
 */
export function binaryOf(bytes: WireBytes): string {
  let binary = "";
  for (const byte of fromWire(bytes)) binary += String.fromCharCode(byte);
  return binary;
}

export function fromBinary(binary: string): WireBytes {
  return toWire(Uint8Array.from(binary, (character) => character.charCodeAt(0)));
}

/** Why no key can have this name, or null. The API's refusal would name a field of the request. */
export function keySizeError(key: WireBytes): Error | null {
  const bytes = fromWire(key).length;
  return bytes > fixedLimits.keyBytesMax
    ? new Error(
        `the name has ${bytes} bytes, and a key has at most ${fixedLimits.keyBytesMax}: choose a shorter one`,
      )
    : null;
}

export function startsWith(bytes: WireBytes, prefix: WireBytes): boolean {
  return binaryOf(bytes).startsWith(binaryOf(prefix));
}
