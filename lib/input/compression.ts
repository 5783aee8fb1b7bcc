/**
 * Recognizes gzip, and names the other binary formats that users mistake for an export. It also
 * runs in browsers.
 */
import { concat, hexOf } from "./bytes.ts";
import { InputError } from "./input-error.ts";

/** Enough for every signature. That of tar ends last. */
const HEAD_BYTES = 262;
const GZIP = "1f8b";
const DECOMPRESS = "decompress it first, since only gzip is supported";
/** Signatures in hexadecimal. None of them can begin JSON text in UTF-8 or UTF-16. */
const REFUSED: readonly (readonly [RegExp, string])[] = [
  [/^1f8b/, "it is compressed twice: decompress it first"],
  [/^504b0304/, "it is a zip archive: extract the file first"],
  [/^28b52ffd/, `it is compressed with zstd: ${DECOMPRESS}`],
  [/^fd377a585a00/, `it is compressed with xz: ${DECOMPRESS}`],
  [/^425a683[1-9]/, `it is compressed with bzip2: ${DECOMPRESS}`],
  [
    /^.{512}007573746172/,
    "it is a tar archive: extract the file first. For a Consul snapshot, use consul kv export",
  ],
  [
    /^.{32}edda0ced02000000/,
    "it is an etcd snapshot. Export with: etcdctl get PREFIX --prefix -w json",
  ],
  [
    /^(fffe0000|0000feff|..000000..000000|000000..000000..)/,
    "it is saved as UTF-32: save it as UTF-8",
  ],
];

type Chunks = AsyncIterable<Uint8Array>;

/** @throws InputError */
export async function* decompressed(
  chunks: Chunks,
  gunzipped: (chunks: Chunks) => Chunks,
): AsyncGenerator<Uint8Array> {
  const outer = await peek(chunks);
  const { head, all } = outer.head.startsWith(GZIP) ? await peek(gunzipped(outer.all)) : outer;
  const cause = REFUSED.find(([signature]) => signature.test(head))?.[1];
  for await (const chunk of all) {
    // Thrown within the loop, which then closes the source.
    if (cause !== undefined) throw new InputError(cause);
    yield chunk;
  }
}

/** The first bytes in hexadecimal, and the whole stream. A pipe may deliver them one by one. */
async function peek(chunks: Chunks): Promise<{ head: string; all: Chunks }> {
  const source = chunks[Symbol.asyncIterator]();
  let first: Uint8Array = new Uint8Array(0);
  while (first.length < HEAD_BYTES) {
    const next = await source.next();
    if (next.done) break;
    first = concat([first, next.value]);
  }
  async function* all(): AsyncGenerator<Uint8Array> {
    try {
      yield first;
      yield* { [Symbol.asyncIterator]: () => source };
    } finally {
      await source.return?.();
    }
  }
  return { head: hexOf(first.subarray(0, HEAD_BYTES)), all: all() };
}
