/** Decompresses an import file with Node's zlib. */
import { pipeline, Readable } from "node:stream";
import { createGunzip } from "node:zlib";
import { decompressed } from "./compression.ts";
import { InputError } from "./input-error.ts";

/** @throws InputError */
export function uncompressed(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  return decompressed(chunks, gunzipped);
}

async function* gunzipped(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  try {
    // An error of either stream reaches the reader of the last one.
    yield* pipeline(Readable.from(chunks, { objectMode: false }), createGunzip({ chunkSize: 64 * 1024 }), () => undefined);
  } catch (error) {
    const { code = "" } = error as NodeJS.ErrnoException;
    if (!code.startsWith("Z_")) throw error;
    throw new InputError(`its gzip data is ${code === "Z_BUF_ERROR" ? "truncated" : "corrupt"}: copy or export it again`);
  }
}
