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
};

export function createPauseDetector({
  clock,
  limits,
}: Pick<Ports, "clock" | "limits">): PauseDetector {
  /** `suspendedMs` is the uptime minus the monotonic time, which on Linux stops in a suspend. */
  const ticked = { monotonicMs: Infinity, wallMs: -Infinity, suspendedMs: Infinity };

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
  };
  return detector;
}
