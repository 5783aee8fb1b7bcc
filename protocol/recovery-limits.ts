/** The limits of recovery and hedging, which limits.ts includes in its defaults. */
export const recoveryLimits = {
  /** The shortest time that the sweep leaves an undecided instance to its owner. */
  recoverAfterMs: 300,
  /**
   * The same while the owner is reachable. It may still work on the instance, and a recovery would
   * preempt it.
   */
  ownerTimeoutMs: 2_000,
  recoverBackoffMsMax: 8_000,
  /**
   * The recoveries that one process runs at once. `recoveriesOfLivingMax` bounds those whose owner
   * is reachable.
   */
  recoveriesMax: 64,
  /**
   * What the large values that one process recovers may weigh together, unless there is only one.
   * Each value is sent several times.
   */
  recoveriesBytesMax: 1024 * 1024,
  recoveriesOfLivingMax: 8,
  sweepEveryMs: 250,
  /**
   * The shortest time that an instance blocks others before it is hedged, and what a saturated
   * process adds to that time.
   */
  hedgeAfterMs: 100,
  hedgeBusyMs: 300,
  /** How often blocking instances are checked while one is late or a voter is unreachable. */
  hedgeEveryMs: 20,
  /** The slots beyond the last blocking instance that a hedge fetches. */
  hedgeFetchAhead: 64,
  /**
   * How long a change of voters waits for execution to advance, which may take a recovery. 0 turns
   * that check off (RECONFIGURE 3a).
   */
  stalledAfterMs: 10_000,
} as const;
