/** Enumerates the subsets of replies that a replica may have received. */
import type { ReplicaId } from "../../protocol/types.ts";

/** Pairs each reply with its sender. */
export function pairs<T>(byVoter: readonly (T | null)[]): (readonly [ReplicaId, T])[] {
  return byVoter.flatMap((value, i) =>
    value === null ? [] : [[(i + 1) as ReplicaId, value] as const],
  );
}

/** All subsets of at least `min` elements. */
export function subsets<T>(list: readonly T[], min: number): T[][] {
  const found: T[][] = [];
  for (let mask = 0; mask < 2 ** list.length; mask++) {
    const some = list.filter((_, i) => (mask & (1 << i)) !== 0);
    if (some.length >= min) found.push(some);
  }
  return found;
}

/** The Cartesian product of the lists. */
export function choices<T>(lists: readonly (readonly T[])[]): T[][] {
  return lists.reduce<T[][]>(
    (rows, list) => rows.flatMap((row) => list.map((item) => [...row, item])),
    [[]],
  );
}
