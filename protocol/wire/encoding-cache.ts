/**
 * The bytes of recently encoded or decoded payloads. A payload is immutable, and goes into several
 * records and messages within a few round trips. So it is encoded once, and its bytes are copied
 * from then on.
 *
 * The cache has its own bound and its own copies: a record that stays in the store's cache keeps
 * neither these bytes nor a network buffer alive. Like that cache, it has two generations, and
 * evicts the old one when the young one is full.
 */
import { type ByteCursor, writeFixed } from "./bare.ts";

/** A shorter payload is encoded faster than it is cached. */
export const CACHED_BYTES_MIN = 256;
/** A longer payload consists mostly of large values, which are only copied anyway. */
export const CACHED_BYTES_MAX = 256 * 1024;
export const GENERATION_BYTES = 2 * 1024 * 1024;

let young = new WeakMap<object, Uint8Array>();
let old = new WeakMap<object, Uint8Array>();
let youngBytes = 0;

/** The caller must not change the bytes. */
export function cachedEncoding(value: object): Uint8Array | undefined {
  return young.get(value) ?? old.get(value);
}

/** The encoding is canonical, so the bytes that were read are those that would be written. */
export function readCaching<T extends object>(bc: ByteCursor, read: (bc: ByteCursor) => T): T {
  const from = bc.offset;
  const value = read(bc);
  add(value, bc, bc.offset - from);
  return value;
}

export function writeCaching<T extends object>(
  bc: ByteCursor,
  value: T,
  write: (bc: ByteCursor, value: T) => void,
): void {
  const cached = cachedEncoding(value);
  if (cached !== undefined) {
    writeFixed(bc, cached);
    return;
  }
  // Relative to `start`, because the encoding may move to a larger buffer.
  const from = bc.offset - bc.start;
  write(bc, value);
  add(value, bc, bc.offset - bc.start - from);
}

/** Caches the `length` bytes before the cursor. */
function add(value: object, { bytes, offset }: ByteCursor, length: number): void {
  if (length < CACHED_BYTES_MIN || length > CACHED_BYTES_MAX) return;
  if (youngBytes + length > GENERATION_BYTES) [young, old, youngBytes] = [new WeakMap(), young, 0];
  young.set(value, new Uint8Array(bytes.subarray(offset - length, offset)));
  youngBytes += length;
}
