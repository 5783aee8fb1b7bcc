/**
 * When the calls of `update` wait, so that contention neither multiplies the writes nor starves a
 * region. All delays are in units of the last write's latency, which suits one datacenter as well
 * as several regions (spec/CLIENT.md, "Contended updates").
 */
import { backoffMs } from "../../../lib/retry/backoff.ts";
import type { Runtime } from "../core/runtime.ts";

/**
 * A call that backs off loses to every new call. So it retries at once, from the state that the
 * conflict returned, and backs off only after each round of this many attempts.
 */
const ROUND_ATTEMPTS = 4;
const DELAY_MS_MAX = 1_000;
/** The mean pause between back-to-back calls, in writes. A distant rival needs about three. */
const PAUSE_WRITES = 4;
/** For this long after a conflict, every back-to-back call of that key pauses. */
const CONTENDED_MS = 5_000;
/** A client that always wins sees no conflict, so it also pauses after this many such calls. */
const STREAK_MAX = 12;

/** The client's last write of a key. `streak` counts the back-to-back calls since a pause. */
type LastWrite = {
  readonly endMs: number;
  readonly latencyMs: number;
  readonly conflictMs: number;
  readonly streak: number;
};
type CallBackoff = {
  /** The delay before the call's first read. */
  readonly pauseMs: number;
  /** @returns the delay before the next attempt */
  lost(attempt: number, latencyMs: number): number;
  won(latencyMs: number): void;
};

/** @returns a function that begins a call */
export function createUpdateBackoff(runtime: Runtime): (key: string) => CallBackoff {
  /** By key, the oldest first. */
  const lastWrites = new Map<string, LastWrite>();
  const record = (key: string, write: LastWrite): void => {
    lastWrites.delete(key);
    for (const [other, { endMs }] of lastWrites) {
      if (write.endMs - endMs < CONTENDED_MS) break;
      lastWrites.delete(other);
    }
    lastWrites.set(key, write);
  };
  return (key) => {
    const last = lastWrites.get(key);
    const beganMs = runtime.nowMs();
    const isBackToBack = last !== undefined && beganMs - last.endMs < last.latencyMs;
    const pauses =
      isBackToBack && (last.streak >= STREAK_MAX || beganMs - last.conflictMs < CONTENDED_MS);
    const streak = isBackToBack && !pauses ? last.streak + 1 : 1;
    return {
      pauseMs: pauses ? pauseMsOf(last, runtime.random()) : 0,
      lost(attempt, latencyMs) {
        const endMs = runtime.nowMs();
        record(key, { endMs, latencyMs, conflictMs: endMs, streak });
        if (attempt % ROUND_ATTEMPTS > 0) return 0;
        return roundDelayMs(attempt / ROUND_ATTEMPTS, latencyMs, runtime.random());
      },
      won(latencyMs) {
        const conflictMs = lastWrites.get(key)?.conflictMs ?? Number.NEGATIVE_INFINITY;
        record(key, { endMs: runtime.nowMs(), latencyMs, conflictMs, streak });
      },
    };
  };
}

/**
 * The winner learns of its own write first, so a distant rival can only win while it pauses.
 * Without that, a loop of updates in a central region would starve all others.
 */
function pauseMsOf({ latencyMs }: LastWrite, random: number): number {
  const firstMs = PAUSE_WRITES * latencyMs;
  return backoffMs({ firstMs, maxMs: DELAY_MS_MAX, jitter: "centered" }, 0, random);
}

/**
 * Only one of the writers that read the same version succeeds, so without backoff N writers make
 * N²/2 writes. The delay quadruples with each round.
 */
function roundDelayMs(round: number, latencyMs: number, random: number): number {
  const firstMs = Math.max(1, latencyMs);
  return backoffMs({ firstMs, maxMs: DELAY_MS_MAX, jitter: "full" }, 2 * round, random);
}
