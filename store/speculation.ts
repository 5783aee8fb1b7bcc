/** Confirms or rolls back the writes that an attempt has cached before its outcome was known. */
import type { RecordKind } from "../protocol/types.ts";
import type { Attempt } from "./attempt.ts";
import { type Cache, type CacheEntry, GUESSED_ABSENT } from "./cache.ts";
import type { Touched } from "./derive.ts";

export type Speculation = {
  readonly cache: Cache;
  /**
   * Entries that the backend does not have: they were replaced by another process, or their attempt
   * failed or will fail.
   */
  readonly outdated: WeakSet<CacheEntry>;
};

/** Attempts that have failed or will fail, each with its reads that were out of date. */
export type Failures = Map<Attempt, readonly Touched[]>;

export function confirm(cache: Cache, { writes }: Attempt): void {
  for (const { kind, id, after } of writes) {
    if (after === null) continue;
    after.confirmed = true;
    after.builtOn = null;
    // Pruning deletes one of these for each key and instance. They would fill half of the cache,
    // and the miss predictor covers them.
    if (after.record === null && (kind === "index" || kind === "instance"))
      cache.drop(kind, id, after);
  }
}

/**
 * Cascading abort: removes failed attempts from the cache, with all attempts that built on them
 * and so will fail too. Otherwise new attempts would keep building on doomed writes, and with
 * hundreds in flight that would never end.
 *
 * @param pending the attempts without an outcome, in the order in which their steps ran
 * @returns those of `pending` that will fail
 */
export function abortAttempts(
  speculation: Speculation,
  failures: Failures,
  pending: readonly Attempt[],
): Failures {
  const { outdated } = speculation;
  const touched: Touched[] = [];
  const invalidate = (one: Touched, entry: CacheEntry | null) => {
    if (entry === null || entry === GUESSED_ABSENT) return;
    outdated.add(entry);
    touched.push(one);
  };
  const isLost = ({ before }: Touched) => before !== null && outdated.has(before);
  for (const [attempt, lost] of failures) {
    for (const read of lost) invalidate(read, read.before);
    for (const write of attempt.writes) invalidate(write, write.after);
  }
  const builtOnThem = (attempt: Attempt): boolean => {
    if (!attempt.reads.some(isLost)) return false;
    for (const write of attempt.writes) invalidate(write, write.after);
    return true;
  };
  const aborted = pending.filter(builtOnThem);
  for (const { kind, id } of touched) restore(speculation, kind, id);
  return new Map(aborted.map((attempt) => [attempt, attempt.reads.filter(isLost)]));
}

/** Replaces an outdated entry by the last one before it that is not, as far as that is known. */
function restore({ cache, outdated }: Speculation, kind: RecordKind, id: string): void {
  const now = cache.get(kind, id);
  if (now === undefined || !outdated.has(now)) return;
  let last = now.builtOn;
  while (last !== null && outdated.has(last)) last = last.builtOn;
  if (last === null || last === GUESSED_ABSENT) cache.drop(kind, id, now);
  else cache.set(kind, id, last);
}

/**
 * Removes what the attempt wrote from the cache, and later writes of the same records: whether
 * they were built on it is not known here.
 */
export function evictWrites(cache: Cache, { writes }: Attempt): void {
  for (const { kind, id, after } of writes) {
    const now = after === null ? undefined : cache.get(kind, id);
    if (now !== undefined && (now === after || !now.confirmed)) cache.drop(kind, id, now);
  }
}
