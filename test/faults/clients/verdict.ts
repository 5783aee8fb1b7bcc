/** The checks of locks and watches. Each returns the violations. */
import type { Reply } from "./driver.ts";
import type { LockObserver } from "./locks.ts";
import type { Holding } from "./workload.ts";

/** Each holder of a name begins after the previous one has ended, and has a higher token. */
export function checkHoldings(holdings: readonly Holding[]): string[] {
  const last = new Map<string, Holding>();
  return [...holdings]
    .sort((a, b) => a.fromMs - b.fromMs)
    .flatMap((next) => {
      const previous = last.get(next.name);
      last.set(next.name, next);
      if (previous === undefined) return [];
      const both = JSON.stringify([previous, next]);
      if (previous.untilMs > next.fromMs) return `two holders at once: ${both}`;
      return next.token > previous.token ? [] : `the token did not grow: ${both}`;
    });
}

/**
 * An ordered call that begins while a lease is in the queue gets the lock after that lease. A
 * waiter that has lost its lease is judged by its new place.
 */
export function checkOrder(
  holdings: readonly Holding[],
  queuedMs: LockObserver["queuedMs"],
): string[] {
  const ordered = holdings.filter(({ isOrdered }) => isOrdered);
  if (!ordered.some(({ name, token }) => queuedMs(name, token) !== undefined))
    return ["no ordered holder was seen in the queue"];
  return ordered.flatMap((waiter) => {
    const sinceMs = queuedMs(waiter.name, waiter.token) ?? Number.POSITIVE_INFINITY;
    const later = ordered.find(
      ({ name, token, calledMs }) =>
        name === waiter.name && calledMs > sinceMs && token < waiter.token,
    );
    return later ? `a waiter was overtaken: ${JSON.stringify({ sinceMs, waiter, later })}` : [];
  });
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
