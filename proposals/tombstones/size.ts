/** The Redis memory of one tombstone, excluding its key, which is stored twice. */
const RECORD_BYTES = 95;

/** @param keyBytes the total length of their keys */
export function redisTombstoneBytes(count: number, keyBytes: number): number {
  return RECORD_BYTES * count + 2 * keyBytes;
}
