/**
 * Acquires a lock or leadership: writes the key with a new lease if it is absent, and otherwise
 * waits out other holders and outages.
 */

import { backoffMs } from "../../../lib/retry/backoff.ts";
import { describeType, type WireBytes } from "../core/bytes.ts";
import { callOptionsOf } from "../kv/commands.ts";
import type { LeaseOptions } from "../kv/leases.ts";
import { type Attempt, type Claimant, createClaim } from "./claim.ts";
import type { Held, LockHandle } from "./holdings.ts";
import { limitIn } from "./lock-keys.ts";
import type { Turn } from "./lock-turns.ts";
import {
  clearMarker,
  isKeyExpired,
  stillHeld,
  type Txn,
  untilFewerSlots,
  untilUnlocked,
  type Watcher,
} from "./lock-waits.ts";
import { isOutage, outageBackoff, type RetryOption } from "./outages.ts";

export type ElectOptions = LeaseOptions &
  RetryOption & {
    /**
     * How long to wait for another holder or an outage; 0 for a single attempt. By default the call
     * waits until it has the key.
     */
    readonly waitMs?: number | undefined;
    /**
     * Waits in a queue, and is served in the order of arrival among the waiters that have this
     * option.
     */
    readonly ordered?: boolean | undefined;
  };
export type Acquirer = Watcher &
  Claimant & {
    readonly txn: Txn;
    /** Like `txn`, but it still works while the client closes. */
    readonly txnOnRelease: Txn;
  };
export type Wanted = Pick<Held, "key" | "kind"> & { readonly value: WireBytes };

/** @throws NothingHappened, OutcomeUnknown, TypeError */
export async function acquire(
  acquirer: Acquirer,
  wanted: Wanted,
  turn: Turn,
  options: ElectOptions,
): Promise<LockHandle> {
  const { transport, holdings } = acquirer;
  const { runtime, closed } = transport;
  const { key, kind } = wanted;
  const call = callOptionsOf(options);
  const deadlineMs = runtime.nowMs() + waitOf(options);
  const leftMs = () => deadlineMs - runtime.nowMs();
  const wait = () => ({ ms: leftMs(), signals: [call.signal], onRetry: options.onRetry });
  const claim = createClaim(acquirer, wanted, { ...call, ttlMs: options.ttlMs });
  try {
    for (let failures = 0; ; ) {
      let attempt: Attempt;
      let isSemaphore: boolean;
      try {
        attempt = await claim.attempt();
        const limit =
          attempt.result?.ok === false && "current" in attempt.result
            ? limitIn(attempt.result.current ?? null)
            : null;
        isSemaphore = limit !== null;
        // The last holder of a semaphore may have died and left its marker (spec/LEASES.md
        // step 20).
        if (limit !== null && (await clearMarker(acquirer.txn, key, limit, call))) continue;
      } catch (error) {
        if (leftMs() <= 0 || !(isOutage(error, claim.hasResponded()) || isKeyExpired(error)))
          throw error;
        options.onRetry?.(error);
        const delayMs = backoffMs(outageBackoff, failures++, runtime.random());
        await runtime.sleep(Math.min(leftMs(), delayMs), [call.signal, closed]);
        continue;
      }
      failures = 0;
      const { own, result } = attempt;
      if (result?.ok === true && !own.lease.signal.aborted)
        return holdings.add({ ...own, key, kind, version: Number(result.version) });
      if (result?.ok === false && result.error === "expectedValueDoesNotMatch") {
        if (leftMs() <= 0) throw await stillHeld(acquirer, key, 1, result, call.signal);
        await turn.take(wait());
        if (leftMs() <= 0) continue;
        await (isSemaphore
          ? untilFewerSlots(acquirer, key, 1, wait(), turn.jitterMs)
          : untilUnlocked(acquirer, key, wait(), turn.jitterMs));
      } else {
        // The lease was lost before the write's response arrived. If the write was applied,
        // revoking the lease frees the key.
        await claim.abandon();
      }
    }
  } catch (error) {
    // If the write's outcome is unknown, the key may belong to this lease. Revoking the lease
    // removes it, even if the write comes later.
    void holdings.track(claim.abandon());
    throw error;
  }
}

/**
 * Digits as text are accepted, because the value often comes from an environment variable.
 * @throws TypeError
 */
export function waitOf({ waitMs = Number.POSITIVE_INFINITY }: ElectOptions): number {
  if (!Number.isNaN(Number(waitMs))) return Number(waitMs);
  const given = typeof waitMs === "number" ? "NaN" : describeType(waitMs);
  throw new TypeError(
    `waitMs must be a number of milliseconds, not ${given}: to wait without a limit, leave it out`,
  );
}
