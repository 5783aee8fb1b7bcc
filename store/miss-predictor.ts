import type { RecordKind } from "../protocol/types.ts";

/**
 * Predicts whether an uncached record is absent, to skip a read from the store. Most written keys
 * are new, and so is every instance. A transaction validates its whole read set, so a misprediction
 * costs only a rerun.
 */
export type MissPredictor = {
  predictsMiss(kind: RecordKind): boolean;
  /**
   * Called when a record of this kind was loaded, or when one that was predicted absent turned out
   * to exist.
   */
  observe(kind: RecordKind, found: boolean): void;
};

/** After this many consecutive misses, the next record is predicted absent. */
const MISS_STREAK = 32;
/** The kinds with many records. The few records of the other kinds are in the cache. */
const KINDS = [
  "instance",
  "index",
  "value",
  "idempotency",
] as const satisfies readonly RecordKind[];

export function createMissPredictor(): MissPredictor {
  const streaks = new Map<RecordKind, number>(KINDS.map((kind) => [kind, 0]));
  return {
    predictsMiss: (kind) => (streaks.get(kind) ?? 0) >= MISS_STREAK,
    observe(kind, found) {
      const before = streaks.get(kind);
      if (before !== undefined) streaks.set(kind, found ? 0 : before + 1);
    },
  };
}
