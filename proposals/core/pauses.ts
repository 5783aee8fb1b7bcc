import type { Clock } from "../ports.ts";
import type { Writable } from "./writable.ts";

/** A longer gap between two ticks means that this process or its machine was paused. */
const PAUSE_THRESHOLD_MS = 1_000;

/**
 * Detects process pauses. No reply can arrive during one, so it must not make peers look
 * unreachable.
 */
export type PauseDetector = {
  /** The start and end of the last pause, by the monotonic clock. */
  readonly fromMs: number;
  readonly toMs: number;
  /**
   * Must be called several times a second, because a pause is detected as a gap between calls.
   * @returns the monotonic time
   */
  tick(): number;
};

export function createPauseDetector(clock: Clock): PauseDetector {
  let tickedMs: number | null = null;
  const pause: Writable<PauseDetector> = {
    fromMs: Number.NEGATIVE_INFINITY,
    toMs: Number.NEGATIVE_INFINITY,
    tick() {
      const nowMs = clock.monotonicMs();
      if (tickedMs !== null && nowMs - tickedMs > PAUSE_THRESHOLD_MS) {
        pause.fromMs = tickedMs;
        pause.toMs = nowMs;
      }
      tickedMs = nowMs;
      return nowMs;
    },
  };
  return pause;
}
