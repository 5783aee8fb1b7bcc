/** What fills the store, in estimated bytes. */

import type { Clock, Logger } from "../../proposals/ports.ts";
import type { DatabaseStore, SampledContents } from "../../store/database.ts";
import type { StoreContents } from "../telemetry/outlook.ts";

/**
 * A sample is reused until the size of the store has changed by this share, or it has this age. So
 * an idle store is rarely sampled.
 */
const CHANGED_SHARE = 0.01;
const CHANGED_BYTES_MIN = 256 * 1024;
const AGE_MS_MAX = 10 * 60_000;

type Deps = {
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly log: Logger;
  readonly store: Pick<DatabaseStore, "sampleContents">;
  readonly tombstoneBytes: () => number | null;
};
type Sample = {
  readonly atMs: number;
  readonly usedBytes: number;
  readonly contents: SampledContents;
};

export type ContentsEstimator = {
  /**
   * Call it with each measurement of the store's size, so that the parts add up to that size. Never
   * rejects.
   */
  update(usedBytes: number): Promise<void>;
  /** Null until a sample has succeeded. */
  latest(): StoreContents | null;
};

export function createContentsEstimator({
  clock,
  log,
  store,
  tombstoneBytes,
}: Deps): ContentsEstimator {
  let last: Sample | null = null;
  return {
    async update(usedBytes) {
      const atMs = clock.monotonicMs();
      const toleranceBytes = Math.max(CHANGED_SHARE * usedBytes, CHANGED_BYTES_MIN);
      if (
        last !== null &&
        atMs - last.atMs < AGE_MS_MAX &&
        Math.abs(usedBytes - last.usedBytes) < toleranceBytes
      )
        return;
      try {
        last = { atMs, usedBytes, contents: await store.sampleContents() };
      } catch (error) {
        log.debug(
          { error: String(error) },
          "the contents of the store could not be sampled; the metrics keep the last value",
        );
      }
    },
    latest: () => (last === null ? null : withValues(last, tombstoneBytes())),
  };
}

/**
 * The sizes of values differ by six orders of magnitude, so a sample could miss the few that fill
 * the store.
 */
function withValues({ usedBytes, contents }: Sample, tombstones: number | null): StoreContents {
  const parts = Object.entries({ ...(tombstones === null ? {} : { tombstones }), ...contents });
  const sum = parts.reduce((total, [, bytes]) => total + bytes, 0);
  const scale = sum > usedBytes ? usedBytes / sum : 1;
  const scaled = Object.fromEntries(
    parts.map(([name, bytes]) => [name, Math.round(scale * bytes)]),
  ) as SampledContents;
  return { values: Math.max(0, Math.round(usedBytes - sum)), ...scaled };
}
