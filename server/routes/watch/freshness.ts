/**
 * Bounds the staleness of watches that request progress events, by the position of the change
 * stream after each read barrier.
 */

import type { AppDeps } from "../../http/app-deps.ts";
import { logAndReturn } from "../../telemetry/dropped-errors.ts";

/**
 * Barriers are more frequent while reads with a bounded age need that. Watches get about one
 * progress event a second.
 */
const APART_MS_MIN = 900;

/**
 * The changes up to `position` include every write that was acknowledged before `requestedMs`, by
 * this process's clock.
 */
export type Mark = { readonly position: number; readonly requestedMs: number };
export type Freshness = {
  /** The last mark, while there are followers. null: none yet. */
  mark(): Mark | null;
  /** @returns a function that ends it */
  follow(): () => void;
};

export function createFreshness({
  replica,
  store,
  log,
}: Pick<AppDeps, "replica" | "store" | "log">): Freshness {
  let followers = 0;
  let unsubscribe = (): void => {};
  let latest: Mark | null = null;
  let lastRequestedMs = Number.NEGATIVE_INFINITY;
  const onBarrier = async (requestedMs: number): Promise<void> => {
    if (requestedMs - lastRequestedMs < APART_MS_MIN) return;
    lastRequestedMs = requestedMs;
    try {
      latest = { position: positionNumber(await store.lastChange()), requestedMs };
    } catch (error) {
      // Without the store there is no new mark, and the followers see how old the last one is.
      logAndReturn(log, "the position of the change stream could not be read", null)(error);
    }
  };
  return {
    mark: () => latest,
    follow() {
      if (followers++ === 0) unsubscribe = replica.onBarrier(onBarrier);
      return () => {
        if (--followers === 0) unsubscribe();
      };
    },
  };
}

/** Positions are `0-N`. */
export function positionNumber(position: string): number {
  return Number(position.slice(2));
}
