/**
 * Decodes text as editors and shells save it: in UTF-8 or UTF-16, with or without a byte-order
 * mark.
 */
import { hexOf, utf8Length } from "./bytes.ts";
import { InputError, lineAndColumn } from "./input-error.ts";

const REPLACEMENT = "\ufffd";

/**
 * The text without its byte-order mark.
 *
 * @param line the number of the first line, for messages
 * @throws InputError with the place of the first byte that is not text
 */
export function decodeText(
  bytes: Uint8Array,
  { encoding = encodingOf(bytes), line = 1 } = {},
): string {
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    if (encoding !== "utf-8") throw corruptUtf16();
    throw new InputError(
      `${firstWrong(bytes, line)}: it is not saved as UTF-8, perhaps in a Windows code page; save it as UTF-8`,
    );
  }
}

export function corruptUtf16(): InputError {
  return new InputError("it is saved as UTF-16 and is corrupt: save it as UTF-8");
}

/**
 * Text without a byte-order mark is taken to begin with an ASCII character. Then a zero byte beside
 * it means UTF-16.
 */
export function encodingOf([first, second]: Uint8Array): "utf-8" | "utf-16le" | "utf-16be" {
  if ((first === 0xff && second === 0xfe) || (first !== 0 && second === 0)) return "utf-16le";
  if ((first === 0xfe && second === 0xff) || (first === 0 && second)) return "utf-16be";
  return "utf-8";
}

function firstWrong(bytes: Uint8Array, line: number): string {
  const text = new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes);
  let at = -1;
  let start = 0;
  // The text may really contain a replacement character, so the bytes are compared too.
  do {
    const next = text.indexOf(REPLACEMENT, at + 1);
    start += utf8Length(text.slice(Math.max(at, 0), next));
    at = next;
  } while (hexOf(bytes.subarray(start, start + 3)) === "efbfbd");
  return lineAndColumn(text.slice(0, at).replace(/^\ufeff/, ""), at, line);
}
