/** Decompresses an import file with Node's zlib. */
import { createGunzip, type Gunzip } from "node:zlib";
import { decompressed } from "./compression.ts";
import { InputError } from "./input-error.ts";

/** @throws InputError */
export function uncompressed(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  return decompressed(chunks, gunzipped);
}

async function* gunzipped(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const gunzip = createGunzip({ chunkSize: 64 * 1024 });
  const fed = feed(gunzip, chunks);
  fed.catch((error: Error) => gunzip.destroy(error));
  try {
    yield* gunzip;
    await fed;
  } catch (error) {
    const { code = "" } = error as NodeJS.ErrnoException;
    if (!code.startsWith("Z_")) throw error;
    throw new InputError(
      `its gzip data is ${code === "Z_BUF_ERROR" ? "truncated" : "corrupt"}: copy or export it again`,
    );
  } finally {
    gunzip.destroy();
  }
}

/**
 * zlib takes a zero byte after a member for padding, ends its output and ignores the rest. So each
 * chunk is written only when the previous one has been processed, and what zlib did not consume
 * must be padding.
 */
async function feed(gunzip: Gunzip, chunks: AsyncIterable<Uint8Array>): Promise<void> {
  let offset = 0;
  for await (const chunk of chunks) {
    if (gunzip.bytesWritten === offset && !gunzip.destroyed) await write(gunzip, chunk);
    if (gunzip.destroyed && !gunzip.readableEnded) return;
    if (chunk.subarray(Math.max(0, gunzip.bytesWritten - offset)).some((byte) => byte !== 0))
      throw new InputError(
        "its gzip data continues after zero padding: import the files that it was joined from separately",
      );
    offset += chunk.length;
  }
  gunzip.end();
}

/** A stream that fails or ends its output may never call back, but it closes. */
function write(gunzip: Gunzip, chunk: Uint8Array): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      gunzip.off("close", done);
      resolve();
    };
    gunzip.on("close", done).write(chunk, done);
  });
}
