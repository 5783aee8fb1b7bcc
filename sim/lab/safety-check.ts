/** Checks a run's safety: all replicas order the writes of each key alike, and no read is stale. */
import type { Cluster, Operation } from "./setting.ts";

/** Returns the violations. Write orders are compared up to the length of the shortest. */
export function checkSafety(cluster: Cluster, operations: readonly Operation[]): string[] {
  return [...cluster.problems, ...checkOrders(cluster.orders()), ...checkRealTime(operations)];
}

export function checkOrders([first, ...rest]: readonly ReadonlyMap<
  string,
  readonly number[]
>[]): string[] {
  const wrong: string[] = [];
  for (const [key, order] of first ?? new Map<string, readonly number[]>()) {
    for (const [i, other] of rest.entries()) {
      const theirs = other.get(key) ?? [];
      const at = order.findIndex(
        (id, position) => position < theirs.length && theirs[position] !== id,
      );
      if (at >= 0)
        wrong.push(
          `key ${key}: replica 1 executed ${order[at]} as its number ${at + 1}, replica ${i + 2} ${theirs[at]}`,
        );
    }
  }
  return wrong;
}

/**
 * Versions of one key never go back in real time: together with one order of writes that is
 * linearizability of reads and writes.
 */
export function checkRealTime(operations: readonly Operation[]): string[] {
  const byKey = new Map<string, Operation[]>();
  for (const operation of operations) {
    if (operation.endMs === null) continue;
    const list = byKey.get(operation.key);
    if (list === undefined) byKey.set(operation.key, [operation]);
    else list.push(operation);
  }
  const wrong: string[] = [];
  for (const [key, list] of byKey) {
    const begun = [...list].sort((a, b) => a.startMs - b.startMs);
    const ended = [...list].sort((a, b) => (a.endMs as number) - (b.endMs as number));
    let at = 0;
    let newest = 0;
    for (const operation of begun) {
      for (
        ;
        at < ended.length && ((ended[at] as Operation).endMs as number) < operation.startMs;
        at++
      )
        newest = Math.max(newest, (ended[at] as Operation).version);
      const least = operation.isRead ? newest : newest + 1;
      if (operation.version < least)
        wrong.push(
          `key ${key}: operation ${operation.number} has version ${operation.version} after one with ${newest} had ended`,
        );
    }
  }
  return wrong;
}
