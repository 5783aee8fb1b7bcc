/** The retry order of one call: every endpoint once per round, with a backoff between rounds. */

import { backoffMs, type JitteredBackoff } from "../../../lib/retry/backoff.ts";
import type { Runtime } from "../core/runtime.ts";

export type AttemptTarget = {
  readonly url: string;
  readonly timeoutMs: number;
  readonly needsNewConnection?: boolean | undefined;
};
export type RetryOrder = {
  /**
   * The next endpoint to try, after a backoff if one is due. null: the call has timed out, or a
   * signal was aborted.
   */
  next(): Promise<AttemptTarget | null>;
  /** Leaves an endpoint out for this time, unless all others are left out too. */
  postpone(url: string, ms: number): void;
  /**
   * Tries an endpoint last in this round. A hedge has failed there, but it may have recovered
   * since.
   */
  tryLast(url: string): void;
  /** Sorts the rest of this round again, after the order has changed. */
  reorder(): void;
};
export type RetryOrderInput = {
  readonly order: () => readonly string[];
  readonly timeoutMs: number;
  /** The request is sent only once, so that attempt gets the whole timeout. */
  readonly isOnce: boolean;
  /** The signals of the call and of the client. They interrupt a backoff. */
  readonly signal: AbortSignal | undefined;
  readonly closed: AbortSignal;
};

const roundBackoff: JitteredBackoff = { firstMs: 50, maxMs: 1_000, jitter: "full" };
/**
 * Each endpoint gets an equal share of the time left, but at least this much. Only the last of a
 * round gets more than a third, so two endpoints fail over as fast as three.
 */
const shareMsMin = 3_000;
/**
 * No retry round starts this close to the deadline. Its attempts would rarely get a response, and
 * only make the outcome unknown.
 */
const lastPart = { share: 0.1, msMax: 1_000 };

export function createRetryOrder(
  runtime: Runtime,
  { order, timeoutMs, isOnce, signal, closed }: RetryOrderInput,
): RetryOrder {
  const deadlineMs = runtime.nowMs() + timeoutMs;
  const lastRoundMs = deadlineMs - Math.min(lastPart.msMax, lastPart.share * timeoutMs);
  const sparedUntilMs = new Map<string, number>();
  let round: string[] = [];
  let rounds = 0;

  async function nextRound(): Promise<string[]> {
    const urls = order();
    const leftMs = lastRoundMs - runtime.nowMs();
    if (leftMs <= 0) return [];
    const isDue = (url: string) => (sparedUntilMs.get(url) ?? 0) <= runtime.nowMs();
    const retryAfterMs =
      Math.min(...urls.map((url) => sparedUntilMs.get(url) ?? 0)) - runtime.nowMs();
    // Full jitter, so that clients that failed together do not retry together.
    const spreadMs = backoffMs(roundBackoff, rounds - 2, runtime.random());
    await runtime.sleep(Math.min(leftMs, Math.max(0, retryAfterMs) + spreadMs), [signal, closed]);
    const due = order().filter(isDue);
    return due.length > 0 ? due : [...order()];
  }
  return {
    async next() {
      if (round.length === 0) round = rounds++ === 0 ? [...order()] : await nextRound();
      const url = round.shift();
      const leftMs = deadlineMs - runtime.nowMs();
      if (url === undefined || leftMs <= 0 || signal?.aborted === true) return null;
      const shares = isOnce || round.length === 0 ? 1 : Math.max(3, round.length + 1);
      const shareMs = Math.max(shareMsMin, leftMs / shares);
      return { url, timeoutMs: Math.max(1, Math.round(Math.min(leftMs, shareMs))) };
    },
    tryLast(url) {
      round = [...round.filter((other) => other !== url), url];
    },
    reorder() {
      round = [...new Set([...order().filter((url) => round.includes(url)), ...round])];
    },
    postpone: (url, ms) => void sparedUntilMs.set(url, runtime.nowMs() + ms),
  };
}
