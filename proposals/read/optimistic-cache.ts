/**
 * For optimistic reads: values that peers have for keys that are still absent here (PROPOSAL 61a).
 * An entry is served only while it is newer than the local record, and the first read that finds
 * otherwise removes it. The cache is emptied when it is full, on each purge day, and after an
 * accepted loss. It never holds an absence, or a key with a lease.
 */
import type { Key, KeyState } from "../../protocol/types.ts";
import type { Ports } from "../ports.ts";

/** The approximate memory overhead of one entry. */
const ENTRY_BYTES = 300;

export type OptimisticCache = {
  readonly states: ReadonlyMap<Key, KeyState>;
  /**
   * Empties the cache on a new purge day (TOMBSTONES 2), and if a loss may have been accepted
   * (INTEGRITY 7b). Once a record is purged or lost, no local version shows that a cached value is
   * stale. A tombstone is never purged on the day of its deletion.
   * @returns the generation of the loss mark, which must not change while a value is fetched
   */
  validate(purgeDay: number): number;
  add(key: Key, state: KeyState): void;
  remove(key: Key): void;
};

export function createOptimisticCache(
  { limits }: Pick<Ports, "limits">,
  lossGeneration: () => number,
): OptimisticCache {
  const states = new Map<Key, KeyState>();
  /** Counts everything that was added since the cache was last emptied. */
  let addedBytes = 0;
  let valid = { purgeDay: 0, generation: 0 };
  const clear = (): void => {
    states.clear();
    addedBytes = 0;
  };
  return {
    states,
    validate(purgeDay) {
      const generation = lossGeneration();
      if (purgeDay !== valid.purgeDay || generation !== valid.generation) clear();
      valid = { purgeDay, generation };
      return generation;
    },
    add(key, state) {
      const bytes = ENTRY_BYTES + key.length + (state.value?.length ?? 0);
      // All entries are evicted at once. Most of the keys have been executed here by now, and any
      // other costs one round trip.
      if (addedBytes + bytes > limits.optimisticBytesMax) clear();
      addedBytes += bytes;
      states.set(key, state);
    },
    remove: (key) => void states.delete(key),
  };
}
