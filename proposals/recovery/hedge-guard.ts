/**
 * Whether this process is healthy enough to hedge (PROPOSAL 75). To a process that is slow or
 * partitioned itself, every owner looks late. Its hedge would preempt a healthy owner, and then
 * stall that owner's instance.
 */
import { thresholds } from "../../protocol/quorum.ts";
import { type Context, currentLink, respondedSince } from "../core/context.ts";
import { slowQuorumMs } from "../core/round-trips.ts";

export type HedgeGuard = {
  /**
   * Runs a sleep or a store operation. If it takes much longer than `expectedMs`, this process was
   * paused or its store is slow.
   */
  timed<T>(work: () => Promise<T>, expectedMs?: number): Promise<T>;
  /** Whether such a stall is in progress, or has just ended. */
  isStalled(): boolean;
};

export function createHedgeGuard(ctx: Context): HedgeGuard {
  const { clock, limits } = ctx;
  const inFlight = new Set<{ readonly dueMs: number }>();
  let suspendedUntilMs = -Infinity;
  const isStall = (lateMs: number): boolean =>
    lateMs > limits.hedgeAfterMs && lateMs > slowQuorumMs(ctx);
  return {
    async timed(work, expectedMs = 0) {
      const operation = { dueMs: clock.monotonicMs() + expectedMs };
      inFlight.add(operation);
      try {
        return await work();
      } finally {
        inFlight.delete(operation);
        const nowMs = clock.monotonicMs();
        const lateMs = nowMs - operation.dueMs;
        // The backlog of messages grows with the length of the stall.
        if (isStall(lateMs))
          suspendedUntilMs = Math.max(
            suspendedUntilMs,
            nowMs + Math.min(2 * lateMs, limits.ownerTimeoutMs),
          );
      }
    },
    isStalled() {
      const nowMs = clock.monotonicMs();
      return nowMs < suspendedUntilMs || [...inFlight].some(({ dueMs }) => isStall(nowMs - dueMs));
    },
  };
}

export function hasRecentQuorum(ctx: Context): boolean {
  const voters = currentLink(ctx)?.voters ?? [];
  const sinceMs = ctx.clock.monotonicMs() - ctx.limits.syncEveryMs - slowQuorumMs(ctx);
  return (
    voters.length > 0 &&
    voters.filter((id) => respondedSince(ctx, id, sinceMs)).length >= thresholds(voters.length).slow
  );
}
