import type { Frontier } from "../../protocol/types.ts";
import type { Ports } from "../ports.ts";
import type { ClusterStatus } from "./cluster-status.ts";

/**
 * The lease expiry clock (LEASES 8 and 9). It runs only while we are caught up and reach a quorum;
 * otherwise we could expire a lease whose renewal we missed. At a learner it only serves to report
 * the time that a lease has left.
 */
export type ExpiryClock = {
  /** Whether `tick` was ever called. A worker never calls it, and tracks no leases. */
  isStarted(): boolean;
  /**
   * Advances the clock. It must be called often, since a long gap between two calls counts as a
   * process pause.
   */
  tick(): void;
  /** The time as of the last tick. */
  elapsedMs(): number;
  /**
   * An upper bound of the clock, including the time since the last tick. Renewals are timestamped
   * with it, because with `elapsedMs` that time would count against the lease.
   */
  upperBoundMs(): number;
};

type Dependencies = Pick<Ports, "clock" | "limits"> & {
  readonly cluster: Pick<
    ClusterStatus,
    "mayTime" | "quorumSeenMs" | "executedByPeers" | "hasExecuted"
  >;
};

export function createExpiryClock({ clock, limits, cluster }: Dependencies): ExpiryClock {
  let isStarted = false;
  let elapsedMs = 0;
  /** The monotonic time up to which `elapsedMs` has counted. Null while the clock is stopped. */
  let countedMs: number | null = null;
  let tickedWallMs = 0;
  /** The monotonic time at which the clock last resumed. */
  let resumedMs = 0;
  /** What the peers had executed by then. Null until each of them has had time to report it. */
  let missed: Frontier | null = null;
  return {
    isStarted: () => isStarted,
    tick() {
      isStarted = true;
      const nowMs = clock.monotonicMs();
      const wallMs = clock.wallMs();
      // On Linux the monotonic clock stops while the machine is suspended.
      const wasPaused = wallMs - tickedWallMs > limits.leaseAbsenceMs;
      tickedWallMs = wallMs;
      const quorumMs = cluster.mayTime() ? cluster.quorumSeenMs() : null;
      if (
        quorumMs === null ||
        wasPaused ||
        quorumMs - (countedMs ?? quorumMs) > limits.leaseAbsenceMs
      ) {
        countedMs = null;
        return;
      }
      if (countedMs === null) {
        countedMs = quorumMs;
        resumedMs = nowMs;
        missed = null;
      }
      // Time before the clock resumed never counts, because a renewal that was seen then has
      // `elapsedMs` as its timestamp.
      const passedMs = Math.max(0, quorumMs - Math.max(countedMs, resumedMs));
      countedMs = Math.max(countedMs, quorumMs);
      if (nowMs - resumedMs < 2 * limits.syncEveryMs) return;
      missed ??= cluster.executedByPeers();
      if (cluster.hasExecuted(missed)) elapsedMs += passedMs;
    },
    elapsedMs: () => elapsedMs,
    upperBoundMs() {
      const sinceMs = countedMs === null ? 0 : Math.max(0, clock.monotonicMs() - countedMs);
      if (sinceMs <= limits.leaseAbsenceMs) return elapsedMs + sinceMs;
      // This process was paused or partitioned, perhaps for hours, and that time will never be
      // counted.
      countedMs = null;
      return elapsedMs;
    },
  };
}
