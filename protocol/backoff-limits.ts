/** The limits of the contention backoff (PROPOSAL 77), which limits.ts includes in its defaults. */
export const backoffLimits = {
  /**
   * A server backs off once this many transactions still conflict this long after their first
   * conflict.
   */
  starvedMin: 3,
  starvedAfterMs: 1_500,
  /** If reads of the store take this long, it suffices that as many are in progress. */
  starvedReadMs: 250,
  /**
   * It resumes after this time, unless the replica has a backlog or a read of the store takes
   * `backoffSlowReadMs`.
   */
  backoffMsMin: 10_000,
  backoffSlowReadMs: 50,
  /**
   * It resumes early if the replica has executed nothing for this long, or for several times as
   * long with a backlog.
   */
  backoffIdleMs: 5_000,
  /** It also resumes if a peer asks it for one vote more often than this. */
  backoffRefusalsMax: 5,
} as const;
