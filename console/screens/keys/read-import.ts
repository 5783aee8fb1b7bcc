/** Validates a whole import file with the parsers of `epoxy import`. Loaded on demand. */
import { SplitNameSearch } from "../../../admin/bulk/split-name.ts";
import { EntryDecoder, STALE_EXPORT } from "../../../admin/formats/entries.ts";
import { jsonValuesOf } from "../../../admin/formats/json-values.ts";
import { repeatedKeysWarning } from "../../../admin/formats/repeated-keys.ts";
import { decompressed } from "../../../lib/input/compression.ts";
import type { Entry, EntryBytes } from "../../../lib/input/entry-formats.ts";
import { InputError } from "../../../lib/input/input-error.ts";
import { fixedLimits } from "../../../protocol/limits.ts";
import { binaryOf, labelOf } from "../../core/bytes.ts";
import { formatBytes } from "../../core/format.ts";
import {
  ALLOW_INCOMPLETE,
  ALLOW_STALE,
  IMPORT_BYTES_MAX,
  type ImportOptions,
  type ImportPlan,
  STRIP_PREFIX,
} from "./import-plan.ts";

type Chunks = AsyncIterable<Uint8Array>;
type Reading = ImportOptions & { readonly signal: AbortSignal; mayWrite(key: EntryBytes): boolean };

const CHUNK_BYTES = 256 * 1024;
/** The parser yields to the event loop after this time, so that the page stays responsive. */
const SLICE_MS = 50;

/** @throws InputError */
export async function readImport(
  file: Blob,
  { signal, mayWrite, allowStale, stripPrefix, ...options }: Reading,
): Promise<ImportPlan> {
  const names = new SplitNameSearch(stripPrefix || "");
  const decoder = new EntryDecoder({
    limits: fixedLimits,
    stripPrefix: stripPrefix || undefined,
    onStrip: (key) => names.add(key),
    ...options,
  });
  const byKey = new Map<string, Entry>();
  let repeated = 0;
  try {
    for await (const values of jsonValuesOf(
      limited(decompressed(chunksOf(file), gunzipped), signal),
    )) {
      for (const entry of values.flatMap((value) => decoder.decode(value))) {
        if (entry.isLeased) continue;
        if (!mayWrite(entry.key))
          throw new InputError(`this token may not write its key ${labelOf(entry.key, 100)}`);
        const name = binaryOf(entry.key);
        if (byKey.has(name)) repeated++;
        byKey.set(name, entry);
      }
    }
    const warnings = decoder.finish().map(withoutFlags);
    if (names.found !== undefined)
      throw new InputError(
        `the "${STRIP_PREFIX}" ends within a name, so it also selects ${labelOf(names.found, 100)}. Export only one folder, and end the prefix with /. To include the other keys, use epoxy import with --allow splitsName`,
      );
    if (decoder.frames.isStale) {
      if (!allowStale)
        throw new InputError(`it is marked as stale. Export it again, or select "${ALLOW_STALE}"`);
      warnings.push(STALE_EXPORT);
    }
    if (repeated > 0) warnings.push(repeatedKeysWarning(repeated));
    return { entries: [...byKey.values()], warnings };
  } catch (error) {
    throw error instanceof InputError
      ? new InputError(`the file cannot be imported: ${withoutFlags(error.message)}`)
      : error;
  }
}

/** The parsers' messages name the flags of `epoxy import`, for which the dialog has fields. */
function withoutFlags(message: string): string {
  return message
    .replace("give --allow-incomplete", `select "${ALLOW_INCOMPLETE}"`)
    .replace("the prefix of --strip-prefix", `the "${STRIP_PREFIX}"`)
    .replace("--format gives", "you chose")
    .replace(
      /([Gg])ive --format/,
      (_, initial: string) => `${initial === "G" ? "C" : "c"}hoose the format`,
    )
    .replaceAll("--format ", "");
}

async function* chunksOf(file: Blob): Chunks {
  for (let at = 0; at < file.size; at += CHUNK_BYTES)
    yield new Uint8Array(await file.slice(at, at + CHUNK_BYTES).arrayBuffer());
}

async function* limited(chunks: Chunks, signal: AbortSignal): Chunks {
  let bytes = 0;
  let sliceStartMs = performance.now();
  for await (const chunk of chunks) {
    signal.throwIfAborted();
    bytes += chunk.length;
    if (bytes > IMPORT_BYTES_MAX)
      throw new InputError(
        `it has more than ${formatBytes(IMPORT_BYTES_MAX)} of text. Use epoxy import`,
      );
    yield chunk;
    if (performance.now() - sliceStartMs < SLICE_MS) continue;
    await new Promise((resolve) => setTimeout(resolve));
    sliceStartMs = performance.now();
  }
}

async function* gunzipped(chunks: Chunks): Chunks {
  const source = chunks[Symbol.asyncIterator]();
  const compressed = new ReadableStream({
    async pull(controller) {
      const { done, value } = await source.next();
      // Small pieces bound the memory: a piece is decompressed at once, and may grow a
      // thousandfold.
      if (done) controller.close();
      else
        for (let at = 0; at < value.length; at += 16_384)
          controller.enqueue(value.subarray(at, at + 16_384));
    },
  });
  const reader = compressed.pipeThrough<Uint8Array>(new DecompressionStream("gzip")).getReader();
  try {
    for (let next = await reader.read(); !next.done; next = await reader.read()) yield next.value;
  } catch {
    throw new InputError(
      "its gzip data is truncated or corrupt, or is several files in one. Decompress it first, or export it again",
    );
  } finally {
    await reader.cancel().catch(() => undefined);
  }
}
