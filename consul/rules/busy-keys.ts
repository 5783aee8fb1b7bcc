/**
 * Which keys a retried transaction need not check by version, so that their writers cannot starve
 * it (spec/CONSUL.md step 3c).
 */
import type { Contention, View } from "./plans.ts";
import { entriesBytes, itemOf, LOCKS } from "./records.ts";
import type { Operation } from "./verbs.ts";

/**
 * The transaction returns the values of these keys. This leaves them room to grow within the limit
 * on the results of a proposal.
 */
const BYTES_MAX = 2 ** 20;
/** Each adds a command, and the largest transaction must still fit into a proposal. */
const KEYS_MAX = 120;

/** @returns a function that takes each view of one request in turn */
export function trackContention(operations: readonly Operation[]): (view: View) => Contention {
  const keys = new Set(operations.map(({ key }) => key));
  const changed = new Set<string>();
  let previous: View | null = null;
  return (view) => {
    const before = previous ?? view;
    previous = view;
    for (const key of keys) if (view(key).version !== before(key).version) changed.add(key);
    const busy = new Set<string>();
    let bytes = 0;
    for (const key of changed) {
      const isPlain = [before(key), view(key)].every(
        ({ value, lease }) => value !== null && lease === undefined,
      );
      if (!isPlain || view(LOCKS + key).version !== before(LOCKS + key).version) continue;
      const own = operations.filter((operation) => operation.key === key);
      if (needsVersion(own, itemOf(view(key))?.lockIndex ?? 0)) continue;
      bytes += entriesBytes([view(key)]);
      if (bytes <= BYTES_MAX && busy.size < KEYS_MAX) busy.add(key);
    }
    return { changed, busy };
  };
}

function needsVersion(operations: readonly Operation[], lockIndex: number): boolean {
  const count = (...verbs: Operation["verb"][]) =>
    operations.filter(({ verb }) => verbs.includes(verb)).length;
  if (count("cas", "delete-cas", "check-index") > 0) return true;
  // A plain write resets the lock index, so only 0 is certain to stay.
  if (count("lock", "unlock") > 0 && lockIndex !== 0) return true;
  // Repeated gets would multiply a value whose size is unknown until the commit.
  return count("get", "get-or-empty") > 1;
}
