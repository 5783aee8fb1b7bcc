/**
 * Decodes text in UTF-8, or in UTF-16 with a byte-order mark. Other bytes are refused, because
 * replacing them would turn one key or secret into another.
 */
import { peek, utf8Of } from "./bytes.ts";
import { InputError, lineAndColumn } from "./input-error.ts";
import { loadEncodings } from "./on-demand.ts";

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
    const text = new TextDecoder(encoding, { fatal: true }).decode(bytes);
    // UTF-16 without a byte-order mark is valid UTF-8, with U+0000 between its letters.
    if (!text.includes("\0")) return text;
  } catch {
    // The decoder's error has no place.
  }
  // A replacement character that the text itself has is not the place.
  const others = bytes.map((byte, i) =>
    byte === 0xbd && bytes[i - 1] === 0xbf && bytes[i - 2] === 0xef ? 0xbc : byte,
  );
  const lossy = new TextDecoder(encoding).decode(others);
  const place = lineAndColumn(lossy, lossy.replaceAll("\0", "\ufffd").indexOf("\ufffd"), line);
  throw new InputError(
    `${place}: it is not saved as UTF-8 text: convert it, or extract it if it is an archive`,
  );
}

/** Converts a stream in UTF-16 to UTF-8, and passes any other through. @throws InputError */
export async function* inUtf8(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const { head, all } = await peek(chunks);
  const encoding = encodingOf(head);
  if (encoding === "utf-8") return yield* all;
  const decoder = new TextDecoder(encoding, { fatal: true });
  const convert = (chunk?: Uint8Array): Uint8Array => {
    try {
      return utf8Of(decoder.decode(chunk, { stream: chunk !== undefined }));
    } catch {
      throw new InputError("it is saved as UTF-16 and is corrupt: copy or export it again");
    }
  };
  for await (const chunk of all) yield convert(chunk);
  yield convert();
}

function encodingOf(head: Uint8Array): string {
  // No byte-order mark begins with ASCII, so most files do not load the library.
  return (head[0] ?? 0) < 0x80 ? "utf-8" : (loadEncodings().getBOMEncoding(head) ?? "utf-8");
}
