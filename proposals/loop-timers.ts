/**
 * The timers of the background loops. A wake-up costs an idle process more than the step itself, so
 * timers are coalesced: they fire on ticks of the process's clock, which are further apart while
 * the replica is idle.
 */
import type { ReplicaId } from "../protocol/types.ts";
import type { Context } from "./core/context.ts";

export type LoopTimers = {
  /** Whether the replica has had nothing to execute for `idleAfterMs`. */
  isIdle(): boolean;
  /** Resolves on the tick that is nearest to `everyMs` from now. */
  sleep(everyMs: number): Promise<void>;
  /**
   * The same, but an idle replica waits for its next tick, unless it executes an instance before
   * that. Only one loop may use this.
   */
  sleepWhileIdle(everyMs: number): Promise<void>;
};

/** @param openColumns the owners of unexecuted instances, as of the last sweep */
export function createLoopTimers(
  { clock, random, limits, executed, stop }: Context,
  openColumns: ReadonlySet<ReplicaId>,
): LoopTimers {
  const idleTicks = new Map<number, Promise<void>>();
  let frontier = executed.frontier();
  let busyMs = clock.monotonicMs();

  function isIdle(): boolean {
    const nowMs = clock.monotonicMs();
    if (openColumns.size > 0 || executed.frontier() !== frontier) {
      frontier = executed.frontier();
      busyMs = nowMs;
    }
    return nowMs - busyMs >= limits.idleAfterMs;
  }

  function sleep(everyMs: number): Promise<void> {
    const nowMs = clock.monotonicMs();
    const idle = isIdle();
    const tickMs = Math.min(
      everyMs,
      idle ? Math.max(limits.loopTickMs, limits.idleTickMs) : limits.loopTickMs,
    );
    // Jitter keeps replicas that started together from acting in lockstep.
    const dueMs = Math.round((nowMs + everyMs * (0.9 + 0.2 * random.next())) / tickMs) * tickMs;
    if (!idle) return clock.sleep(dueMs - nowMs, stop.signal);
    // Node rounds each timer to a millisecond, so separate timers for one tick would wake the
    // process several times.
    const tick =
      idleTicks.get(dueMs) ??
      clock.sleep(dueMs - nowMs, stop.signal).then(() => void idleTicks.delete(dueMs));
    idleTicks.set(dueMs, tick);
    return tick;
  }

  async function untilTickOrExecution(everyMs: number): Promise<void> {
    await new Promise<void>((resolve) => {
      executed.onAdvance(resolve);
      void sleep(limits.idleTickMs).then(resolve);
    });
    if (!isIdle()) await sleep(everyMs);
  }

  return {
    isIdle,
    sleep,
    sleepWhileIdle: (everyMs) =>
      everyMs < limits.idleTickMs && isIdle() ? untilTickOrExecution(everyMs) : sleep(everyMs),
  };
}
