/** The operations on bytes that the parsers need. Browsers have no Buffer, which is faster. */

const hasBuffer = typeof Buffer === "function";

export function concat(parts: readonly Uint8Array[]): Uint8Array {
  if (hasBuffer) return Buffer.concat(parts);
  const whole = new Uint8Array(parts.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const part of parts) {
    whole.set(part, at);
    at += part.length;
  }
  return whole;
}

export function utf8Of(text: string): Uint8Array {
  return hasBuffer ? Buffer.from(text) : new TextEncoder().encode(text);
}

export function utf8Length(text: string): number {
  if (hasBuffer) return Buffer.byteLength(text);
  return /^[ -~]*$/.test(text) ? text.length : utf8Of(text).length;
}

export function hexOf(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

/** Enough for the signature of gzip, and for a byte-order mark. */
const HEAD_BYTES = 3;

/** The first bytes of a stream, which a pipe may deliver one by one, and the whole stream. */
export async function peek(
  chunks: AsyncIterable<Uint8Array>,
): Promise<{ head: Uint8Array; all: AsyncIterable<Uint8Array> }> {
  const source = chunks[Symbol.asyncIterator]();
  let head: Uint8Array = new Uint8Array(0);
  while (head.length < HEAD_BYTES) {
    const next = await source.next();
    if (next.done) break;
    head = concat([head, next.value]);
  }
  async function* all(): AsyncGenerator<Uint8Array> {
    try {
      yield head;
      yield* { [Symbol.asyncIterator]: () => source };
    } finally {
      await source.return?.();
    }
  }
  return { head, all: all() };
}
