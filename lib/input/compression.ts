/** Recognizes gzip. It also runs in browsers. */
import isGzip from "is-gzip";
import { peek } from "./bytes.ts";

type Chunks = AsyncIterable<Uint8Array>;

export async function* decompressed(
  chunks: Chunks,
  gunzipped: (chunks: Chunks) => Chunks,
): AsyncGenerator<Uint8Array> {
  const { head, all } = await peek(chunks);
  yield* isGzip(head) ? gunzipped(all) : all;
}
