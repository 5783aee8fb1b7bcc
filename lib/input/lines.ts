/** Streams text line by line, in the encodings that editors and shells save. */
import { concat } from "./bytes.ts";
import { decodeText, inUtf8 } from "./decode.ts";
import { InputError } from "./input-error.ts";

export type Line = { readonly number: number; readonly text: string };

export class LineTooLong extends InputError {
  readonly line: number;
  constructor(line: number, bytesMax: number) {
    super(`line ${line} is longer than ${bytesMax / 2 ** 20} MiB`);
    this.line = line;
  }
}

const LINE_END = 0x0a;

/**
 * Yields the non-blank lines in batches, one per chunk, since awaiting each line would cost more
 * than reading it.
 *
 * @param bytesMax the maximum length of a line in UTF-8
 * @throws InputError with the place of the first byte that is not text
 */
export async function* readLineBatches(
  chunks: AsyncIterable<Uint8Array>,
  bytesMax: number,
): AsyncGenerator<readonly Line[]> {
  let parts: Uint8Array[] = [];
  let length = 0;
  let next = 1;
  const split = (last: Uint8Array): Line[] => {
    const bytes = parts.length === 0 ? last : concat([...parts, last]);
    const first = next;
    const lines = decodeText(bytes, { encoding: "utf-8", line: first }).split("\n");
    next += lines.length;
    // Concatenated files may each have a byte-order mark.
    return lines
      .map((text, i) => ({
        number: first + i,
        text: text.startsWith("\ufeff") ? text.slice(1) : text,
      }))
      .filter(isWritten);
  };
  for await (const chunk of inUtf8(chunks)) {
    const end = chunk.lastIndexOf(LINE_END);
    if (end >= 0) {
      if (length + chunk.indexOf(LINE_END) > bytesMax) throw new LineTooLong(next, bytesMax);
      yield split(chunk.subarray(0, end));
      parts = [];
      length = 0;
    }
    parts.push(chunk.subarray(end + 1));
    length += chunk.length - end - 1;
    if (length > bytesMax) throw new LineTooLong(next, bytesMax);
  }
  yield split(new Uint8Array(0));
}

function isWritten({ text }: Line): boolean {
  return text.trim() !== "";
}
