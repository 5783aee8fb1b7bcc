import { NO_PROGRESS } from "../../protocol/chain.ts";
import type { Progress } from "../../protocol/types.ts";
import type { ExecutedSet } from "./executed-set.ts";
import type { Writable } from "./writable.ts";

/**
 * The executed prefix and the global floor, as this process last read or wrote them in the store.
 */
export type ProgressCache = Progress & { update(stored: Progress): void };

export function createProgressCache(executed: Pick<ExecutedSet, "raise">): ProgressCache {
  const progress: Writable<ProgressCache> = {
    ...NO_PROGRESS,
    update(stored) {
      progress.executed = stored.executed;
      progress.globalFloor = stored.globalFloor;
      executed.raise(stored.executed);
    },
  };
  return progress;
}
