/** The checks of locks, registrations, watches, caches and updates. Each returns the violations. */
import type { Reply } from "./driver.ts";
import type { LockObserver } from "./locks.ts";
import type { Holding } from "./workload.ts";

/** The value that each acknowledged increment wrote, and how many had an unknown outcome. */
export type Updates = { readonly results: number[]; unknown: number };

/**
 * A name has no more valid holders than its limit, and each has a higher token than those before
 * it. Concurrent calls for a semaphore may return in any order.
 */
export function checkHoldings(holdings: readonly Holding[]): string[] {
  const sorted = [...holdings].sort((a, b) => a.fromMs - b.fromMs);
  return sorted.flatMap((next, nth) => {
    const earlier = sorted.slice(0, nth).filter(({ name }) => name === next.name);
    const valid = earlier.filter(({ untilMs }) => untilMs > next.fromMs);
    if (valid.length >= next.limit)
      return `too many holders at once: ${JSON.stringify([...valid, next])}`;
    const higher = earlier.find(({ token, fromMs }) =>
      next.limit > 1 && fromMs > next.calledMs ? token === next.token : token >= next.token,
    );
    return higher ? `the token did not grow: ${JSON.stringify([higher, next])}` : [];
  });
}

/**
 * A call that begins while an ordered waiter is in the queue of a lock gets it after that waiter.
 * This holds for default calls too, since all servers have the same clock. A waiter that has lost
 * its lease is judged by its new place.
 */
export function checkOrder(
  holdings: readonly Holding[],
  queuedMs: LockObserver["queuedMs"],
): string[] {
  const queued = holdings.filter(({ isQueued, limit }) => isQueued && limit === 1);
  const ordered = queued.filter(({ keepsTurn }) => keepsTurn);
  if (!ordered.some(({ name, token }) => queuedMs(name, token) !== undefined))
    return ["no ordered holder was seen in the queue"];
  return ordered.flatMap((waiter) => {
    const sinceMs = queuedMs(waiter.name, waiter.token) ?? Number.POSITIVE_INFINITY;
    const later = queued.find(
      ({ name, token, calledMs }) =>
        name === waiter.name && calledMs > sinceMs && token < waiter.token,
    );
    return later ? `a waiter was overtaken: ${JSON.stringify({ sinceMs, waiter, later })}` : [];
  });
}

/**
 * Judges the events of a watch on the registry. A `kept` key is never deleted, and an `expiring`
 * one has expired and returned.
 */
export function checkRegistry(
  events: readonly Reply[],
  { kept, expiring }: Readonly<Record<"kept" | "expiring", readonly string[]>>,
): string[] {
  return [...kept, ...expiring].flatMap((name) => {
    const changes = events.filter(({ key }) => key === name).map(({ event }) => event);
    if (changes.at(-1) !== "put") return `the registration of ${name} is lost`;
    if (changes.includes("delete") === expiring.includes(name)) return [];
    return `the registration of ${name} has ${kept.includes(name) ? "lapsed" : "never expired"}`;
  });
}

/** In each state of a cache, both keys of the pair have the value of one transaction. */
export function checkStates(states: readonly Reply[]): string[] {
  return states
    .filter(({ entries }) => entries.length !== 2 || entries[0].value !== entries[1].value)
    .map(({ entries }) => `a cache has half a transaction: ${JSON.stringify(entries)}`);
}

/** No increment is lost or applied twice. */
export function checkUpdates({ results, unknown }: Updates, count: number): string[] {
  if (new Set(results).size < results.length) return ["two updates wrote the same count"];
  if (count >= results.length && count <= results.length + unknown) return [];
  return [`the count is ${count} after ${results.length} updates, and ${unknown} unknown ones`];
}

/** Between two gaps, a watch yields every version of a key once, in order. */
export function checkWatch(events: readonly Reply[]): string[] {
  const versions = new Map<unknown, number>();
  return events.flatMap(({ event, key, version = 0 }) => {
    const previous = versions.get(key) ?? version - 1;
    if (event === "gap") versions.clear();
    else versions.set(key, version);
    if (event === "gap" || version === previous + 1) return [];
    return `the watch went from version ${previous} of ${key} to ${version} without a gap`;
  });
}
