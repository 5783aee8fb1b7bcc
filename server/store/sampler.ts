/** Measures the store in the background, so that a scrape never waits for it. */
import type { Clock, Logger } from "../../proposals/ports.ts";
import type { StopSignal } from "../../proposals/stop.ts";

const EVERY_MS = 15_000;
/**
 * The pause after a scan is this multiple of its duration, so that scans take about 1% of one
 * connection's time.
 */
const SCAN_IDLE_FACTOR = 100;
/** A stall of the store also makes a scan long, and must not stop the measurements for hours. */
const PAUSE_MS_MAX = 15 * 60_000;

export type SamplerDeps = {
  readonly clock: Clock;
  readonly log: Logger;
  readonly signal: StopSignal;
};

export type Measurement<T> = {
  readonly what: string;
  /** Whether its cost grows with the data. */
  readonly isScan: boolean;
  readonly measure: () => Promise<T>;
};

/**
 * Repeats `measure` until the signal is aborted.
 *
 * @returns a function that returns the last result, which stays while measurements fail. Null until
 *   the first has succeeded.
 */
export function startSampler<T>(
  { clock, log, signal }: SamplerDeps,
  { what, isScan, measure }: Measurement<T>,
): () => T | null {
  let latest: T | null = null;
  const repeat = async () => {
    while (!signal.aborted) {
      const startMs = clock.monotonicMs();
      try {
        latest = await measure();
      } catch (error) {
        log.debug(
          { error: String(error) },
          `${what} could not be measured; the metrics keep the last value`,
        );
      }
      const pauseMs = isScan ? SCAN_IDLE_FACTOR * (clock.monotonicMs() - startMs) : 0;
      await clock.sleep(Math.min(Math.max(pauseMs, EVERY_MS), PAUSE_MS_MAX), signal);
    }
  };
  void repeat();
  return () => latest;
}
