/**
 * Detects pauses of this process of a second or more. They suggest that the whole machine stalled,
 * so timings then are meaningless.
 */

const everyMs = 100;
const leastMs = 1_000;
/** Servers recover from a pause within this time. */
const excusedMs = 5_000;
/** When each pause ended, by `performance.now()`. */
const ends: number[] = [];

let lookedMs = performance.now();
setInterval(() => {
  const nowMs = performance.now();
  if (nowMs - lookedMs > leastMs) ends.push(nowMs);
  lookedMs = nowMs;
}, everyMs).unref();

/** Whether a pause ended shortly before this `performance.now()` time. */
export function wasPaused(atMs: number): boolean {
  return ends.some((endMs) => endMs <= atMs && atMs - endMs < excusedMs);
}
