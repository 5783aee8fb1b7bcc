/**
 * Evicts the expired entries, and the oldest ones beyond `sizeMax`. The map must be in the order of
 * expiry.
 */
export function evictOldest<K>(
  entries: Map<K, { readonly untilMs: number }>,
  nowMs: number,
  sizeMax: number,
): void {
  for (const [oldest, { untilMs }] of entries) {
    if (untilMs > nowMs && entries.size <= sizeMax) return;
    entries.delete(oldest);
  }
}
