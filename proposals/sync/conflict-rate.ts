/** Measures how often the servers of this replica abort each other's transactions. */

import type { Context } from "../core/context.ts";
import type { Standby } from "./standby.ts";

const WINDOW_MS = 10_000;
/** A few aborts are normal: a cache may be stale, or a record may be wrongly predicted absent. */
const ABORTS_MIN = 50;
const ABORTED_SHARE_MIN = 0.2;

export type ConflictRate = {
  /** Must be called several times a second. */
  tick(): void;
  /** Whether the aborts of the last window were frequent enough to slow this server down. */
  isHigh(): boolean;
};

export function createConflictRate(
  { store, clock }: Context,
  standby: Pick<Standby, "sharesWork">,
): ConflictRate {
  let start = { atMs: clock.monotonicMs(), transactions: 0, lostRaces: 0 };
  let isHigh = false;
  return {
    tick() {
      const atMs = clock.monotonicMs();
      if (atMs - start.atMs < WINDOW_MS) return;
      const { transactions, lostRaces } = store.stats();
      const abortsMin = Math.max(
        ABORTS_MIN,
        ABORTED_SHARE_MIN * (transactions - start.transactions),
      );
      // A standby's reads often find its cache stale, which delays no write.
      isHigh = standby.sharesWork() && lostRaces - start.lostRaces >= abortsMin;
      start = { atMs, transactions, lostRaces };
    },
    isHigh: () => isHigh,
  };
}
