/**
 * Reads the pages from which a cache loads its keys (spec/CLIENT.md step 9a).
 *
 * A load balancer may send a page to a datacenter that lags behind that of the watch, and the watch
 * never delivers the changes from before its gap. So each page must be newer than the gap, which a
 * bounded age ensures wherever the page is served.
 */

import { backoffMs, type JitteredBackoff } from "../../../lib/retry/backoff.ts";
import type { Bytes, WireBytes } from "../core/bytes.ts";
import { NothingHappened } from "../core/errors.ts";
import type { ListResponse } from "../core/types.ts";
import { createLists } from "../kv/lists.ts";
import { maxAgeMsMax } from "../kv/max-age.ts";
import { isNotEpoxy } from "../transport/outcome.ts";
import { call } from "../transport/transport.ts";
import { driftShare, type WatchTransport } from "./watch.ts";

export type PageRequest = {
  readonly prefix: Bytes | WireBytes;
  readonly cursor: string | undefined;
  /** When the watch yielded its gap, or the last dropped change, by `runtime.nowMs`. */
  readonly gapMs: number;
  readonly signal: AbortSignal;
};

const pageEntries = 1_000;
/** The second attempt gets past a dead connection, or a failed server behind a load balancer. */
const attemptsPerCall = 2;
const retryBackoff: JitteredBackoff = { firstMs: 100, maxMs: 1_000, jitter: "equal" };

/** Whether a retry of the same request is pointless until an operator acts. */
export function isRejection(error: unknown): boolean {
  if (!(error instanceof NothingHappened)) return true;
  return error.status !== null && error.status < 500 && error.status !== 429;
}

/** Also what a proxy sends while it has no backend, or the wrong one, as for any other read. */
function isRetryable(error: unknown): error is NothingHappened {
  if (!(error instanceof NothingHappened)) return false;
  const { code, status } = error;
  return !isRejection(error) || isNotEpoxy(code) || status === 408 || status === 421;
}

/**
 * A bound that the server cannot meet yet makes the read linearizable, which it refuses under
 * overload, or as a learner for a busy counter. Each retry is therefore a new call with a larger
 * bound, which the server soon meets from its store.
 *
 * @throws NothingHappened
 */
export async function readCachePage(
  transport: WatchTransport,
  { prefix, cursor, gapMs, signal }: PageRequest,
): Promise<ListResponse> {
  const { runtime } = transport;
  const maxAttempts = Math.min(transport.maxAttempts, attemptsPerCall);
  // A cache promises only its age, and not the client's own writes, so a learner may serve it.
  const there = { ...transport, maxAttempts, readFromLearners: true };
  const { list } = createLists((what) => call(there, what));
  const deadlineMs = runtime.nowMs() + transport.timeoutMs;
  for (let failures = 0; ; failures++) {
    const sinceGapMs = Math.floor((runtime.nowMs() - gapMs) * (1 - driftShare));
    const maxAgeMs = Math.min(sinceGapMs, maxAgeMsMax);
    try {
      return await list({ prefix, cursor, limit: pageEntries, maxAgeMs, signal });
    } catch (error) {
      if (signal.aborted || !isRetryable(error)) throw error;
      transport.onFailure?.(error);
      if (runtime.nowMs() >= deadlineMs) throw error;
    }
    await runtime.sleep(backoffMs(retryBackoff, failures, runtime.random()), [signal]);
  }
}
