/**
 * Marks the backup of a server up to 0.3.0 as stale. Such a server runs no read barrier, and has no
 * `stale` in its header.
 */
import { createHash } from "node:crypto";
import { createBackupParser } from "./read.ts";
import type { End, Head } from "./write.ts";

const NEWLINE = 0x0a;

/**
 * Adds `stale: true` to a header that lacks the field. The original is verified before the trailer
 * gets its new checksum.
 *
 * @throws EpoxyError badRequest if the original is corrupt
 */
export async function* staleByDefault(
  chunks: AsyncIterable<Uint8Array>,
  name: string,
): AsyncGenerator<Uint8Array> {
  const reader = createBackupParser(name);
  const hash = createHash("sha256");
  /** The last line so far, which may be the trailer. */
  let held: Uint8Array[] = [];
  let isFirst = true;
  for await (const chunk of chunks) {
    if (chunk.length === 0) continue;
    reader.take(chunk);
    const lastLineAt = chunk.subarray(0, -1).lastIndexOf(NEWLINE) + 1;
    if (lastLineAt > 0 || held.at(-1)?.at(-1) === NEWLINE) {
      const lines = Buffer.concat([...held, chunk.subarray(0, lastLineAt)]);
      const marked = isFirst ? withMark(lines) : lines;
      hash.update(marked);
      yield marked;
      held = [];
      isFirst = false;
    }
    held.push(chunk.subarray(lastLineAt));
  }
  reader.end();
  const { end } = JSON.parse(Buffer.concat(held).toString()) as End;
  yield Buffer.from(
    `${JSON.stringify({ end: { ...end, sha256: hash.digest("hex") } } satisfies End)}\n`,
  );
}

function withMark(lines: Buffer): Buffer {
  const headEnd = lines.indexOf(NEWLINE);
  const head = JSON.parse(lines.toString("utf8", 0, headEnd)) as Head;
  return Buffer.concat([
    Buffer.from(JSON.stringify({ ...head, stale: head.stale ?? true })),
    lines.subarray(headEnd),
  ]);
}
