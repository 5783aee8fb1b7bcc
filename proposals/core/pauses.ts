/**
 * Detects that this process did not run in time. It then receives nothing, so its peers look
 * unreachable and their instances late, although the fault is its own. Safety does not depend on
 * this. The expiry of leases and bounded reads do, so they measure time themselves
 * (leases/expiry-clock.ts, read/periodic-barrier.ts).
 */

import type { Ports } from "../ports.ts";
import type { Writable } from "./writable.ts";

/** A longer gap between two ticks means that this process was paused. */
const PAUSE_THRESHOLD_MS = 1_000;

export type PauseDetector = {
  /** The start and end of the last pause, by the monotonic clock. */
  readonly fromMs: number;
  readonly toMs: number;
  /** How often the machine was suspended for longer than `quorumLostMs`. */
  readonly suspends: number;
  /**
   * Must be called several times a second, because a pause is detected as a gap between calls.
   * @returns the monotonic time
   */
  tick(): number;
  /**
   * Runs a sleep or a store operation. If it takes much longer than `expectedMs`, this process has
   * stalled: it was paused, perhaps only briefly, or its store is slow.
   */
  timed<T>(work: () => Promise<T>, expectedMs?: number): Promise<T>;
  /** Whether a stall is in progress, or its backlog of messages may remain (PROPOSAL 75). */
  isStalled(): boolean;
};

/** @param roundTripMs the round trip to the nearest quorum. A shorter delay is no stall. */
export function createPauseDetector(
  { clock, limits }: Pick<Ports, "clock" | "limits">,
  roundTripMs: () => number,
): PauseDetector {
  /** `suspendedMs` is the uptime minus the monotonic time, which on Linux stops in a suspend. */
  const ticked = { monotonicMs: Infinity, wallMs: -Infinity, suspendedMs: Infinity };
  const inFlight = new Set<{ readonly dueMs: number }>();
  let stalledUntilMs = -Infinity;
  const isStall = (lateMs: number): boolean => lateMs > limits.stallMsMin && lateMs > roundTripMs();

  const detector: Writable<PauseDetector> = {
    fromMs: -Infinity,
    toMs: -Infinity,
    suspends: 0,
    tick() {
      const nowMs = clock.monotonicMs();
      const wallMs = clock.wallMs();
      if (nowMs - ticked.monotonicMs > PAUSE_THRESHOLD_MS) {
        detector.fromMs = ticked.monotonicMs;
        detector.toMs = nowMs;
      }
      // Reading the uptime is slow, so it only tells a suspend from a step of the wall clock.
      if (wallMs - ticked.wallMs > limits.quorumLostMs) {
        const suspendedMs = clock.uptimeMs() - nowMs;
        if (suspendedMs - ticked.suspendedMs > limits.quorumLostMs) detector.suspends++;
        ticked.suspendedMs = suspendedMs;
      }
      ticked.monotonicMs = nowMs;
      ticked.wallMs = wallMs;
      return nowMs;
    },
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
        const backlogMs = Math.min(2 * lateMs, limits.hedgeSuspendedMsMax);
        if (isStall(lateMs)) stalledUntilMs = Math.max(stalledUntilMs, nowMs + backlogMs);
      }
    },
    isStalled() {
      const nowMs = clock.monotonicMs();
      return nowMs < stalledUntilMs || [...inFlight].some(({ dueMs }) => isStall(nowMs - dueMs));
    },
  };
  return detector;
}
