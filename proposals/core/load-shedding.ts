/**
 * Load shedding (LATENCY 79). Votes and heartbeats wait for the store in one queue with the Commits
 * of peers. So a process whose store cannot keep up ignores Commits, and leaves them to the
 * catch-up, which fetches a page at a time.
 */

import type { Ports, Store } from "../ports.ts";
import type { PauseDetector } from "./pauses.ts";

export type LoadShedder = {
  /** Wraps a store to measure how long its transactions wait. */
  timed(store: Store): Store;
  /** Whether to ignore a Commit that has just arrived. If so, it is counted. */
  ignoresCommit(): boolean;
  /** Whether the store has been too slow within the last `sheddingMs`. */
  isActive(): boolean;
  /** The keys at which a transaction is full. Fewer keep the votes behind it from waiting long. */
  valuesMax(): number;
};

/** @param lag how many instances this replica is behind its peers */
export function createLoadShedder(
  { clock, limits, meter }: Ports,
  pauses: PauseDetector,
  lag: () => number,
): LoadShedder {
  /** Since when each transaction has waited for the store, the oldest first. */
  const waiting = new Map<object, number>();
  /** The last sign of an overload, and the lag at that time. */
  let overload = { atMs: -Infinity, lag: 0 };
  let slowStartMs = -Infinity;
  const isActive = (): boolean => clock.monotonicMs() - overload.atMs < limits.sheddingMs;
  return {
    timed: (store) => ({
      ...store,
      transact(step, options) {
        const transaction = {};
        // Each run starts a new wait, because retries after conflicts are no sign of a long queue.
        const timedStep: typeof step = (tx) => {
          waiting.delete(transaction);
          waiting.set(transaction, clock.monotonicMs());
          return step(tx);
        };
        return store.transact(timedStep, options).finally(() => {
          const nowMs = clock.monotonicMs();
          const waitedMs = nowMs - (waiting.get(transaction) ?? nowMs);
          // A vote may wait behind three transactions of this size.
          if (waitedMs > limits.peerTimeoutMs / 3 && isActive()) slowStartMs = nowMs;
          waiting.delete(transaction);
        });
      },
    }),
    ignoresCommit() {
      const nowMs = pauses.tick();
      const [sinceMs = nowMs] = waiting.values();
      // A pause of this process says nothing about its store.
      const waitedMs = nowMs - Math.max(sinceMs, pauses.toMs);
      const isOverdue = waitedMs > limits.peerTimeoutMs;
      if (!isOverdue && !isActive()) return false;
      // Only a growing lag shows that the overload lasts. A store with a high latency exceeds the
      // short limit under any load.
      if (isOverdue || lag() > overload.lag) overload = { atMs: nowMs, lag: lag() };
      if (waitedMs <= limits.sheddingWaitMs) return false;
      meter.count("epoxy_commits_ignored_total");
      return true;
    },
    isActive,
    // It grows again, since a store with a high latency can catch up only in large transactions.
    valuesMax() {
      const share = (clock.monotonicMs() - slowStartMs) / limits.sheddingMs;
      // The lowest limit holds for a while. One just above it would admit a whole further instance.
      return limits.transactionValuesMax * Math.min(1, Math.max(limits.slowStartShare, share));
    },
  };
}
