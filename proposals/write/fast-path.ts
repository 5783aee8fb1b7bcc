/**
 * Whether to keep waiting for a fast quorum after a slow quorum has replied with differing
 * dependencies (PROPOSAL 18).
 */

export type Outlook = {
  /** Since the pre-accepts were sent, in milliseconds. */
  readonly elapsedMs: number;
  /**
   * Expected round-trip times of the voters that have not replied yet, excluding suspected ones.
   */
  readonly awaitedMs: readonly number[];
  /** How many more of them the fast path needs. */
  readonly missing: number;
  /** Expected duration of the slow path's round. */
  readonly slowMs: number;
};

/**
 * The longest worthwhile wait, as a fraction of the slow path's round. Matching replies save the
 * rest of that round. Differing replies waste the wait, and after one reply differs the next ones
 * often do too.
 */
const WAIT_MAX = 0.25;

/** Whether the missing replies are due so soon that waiting beats starting the slow path now. */
export function isFastPathNear({ elapsedMs, awaitedMs, missing, slowMs }: Outlook): boolean {
  const dueMs = [...awaitedMs].sort((a, b) => a - b)[missing - 1];
  return dueMs !== undefined && dueMs <= elapsedMs + WAIT_MAX * slowMs;
}

/**
 * When to abandon the fast path because an expected reply is late, in milliseconds since the
 * pre-accepts were sent.
 */
export function fastPathDeadlineMs(roundTripsMs: readonly number[], slowMs: number): number {
  return 10 + 1.25 * Math.min(2 * slowMs, Math.max(slowMs, ...roundTripsMs));
}
