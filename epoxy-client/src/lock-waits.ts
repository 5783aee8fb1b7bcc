/** What the waiters of locks and semaphores share: waiting for a key or a slot, and clearing the marker of an unused semaphore. */
import type { WireBytes } from "./bytes.ts";
import type { CallOptions, CommandOptions } from "./commands.ts";
import { NothingHappened, RequestError } from "./errors.ts";
import { eventsAt, followKey, type KeyState } from "./follow-key.ts";
import { limitIn, markerOf, numberedKey, prefixOf } from "./lock-keys.ts";
import { type LockReader, listSlots } from "./lock-status.ts";
import { backoffAfter, isOutage, latestOf, type RetryOption } from "./outages.ts";
import type { Transport } from "./transport.ts";
import type { ProposalResponse, TxnJson } from "./types.ts";
import { onAbort } from "./waiting.ts";

export type Txn = (txn: Omit<TxnJson, "kind">, options: CommandOptions) => Promise<ProposalResponse>;
export type Watcher = LockReader & { readonly transport: Transport };
/** A wait also ends after `ms`, when one of the signals is aborted, and when the client is closed. */
export type Wait = RetryOption & { readonly ms: number; readonly signals: readonly (AbortSignal | undefined)[] };

/** Jitter against a thundering herd: all unordered waiters learn at the same moment that the lock is free. */
export const spreadMs = 100;
/** A waiter that cannot watch polls with the backoff of this many failures. */
const pollFailures = 4;

/** Returns the first state of the key that meets the condition, or null if the wait ends before. */
export function untilKey(watcher: Watcher, key: WireBytes, wait: Wait, isMet: (state: KeyState) => boolean): Promise<KeyState | null> {
  const { transport, readKey } = watcher;
  return within(transport, wait, async (signal) => {
    for await (const state of followKey(transport, readKey, key, { signal, onRetry: wait.onRetry, hasResponded: true }))
      if (isMet(state)) return state;
    return null;
  });
}

/** Waits until no lock holds the key. */
export async function untilUnlocked(watcher: Watcher, key: WireBytes, wait: Wait): Promise<void> {
  await untilKey(watcher, key, wait, ({ value, lease }) => {
    if (value === null || limitIn(value) !== null) return true;
    if (lease === undefined) wait.onRetry?.(heldError(key, value, true));
    return false;
  });
}

/** Waits until fewer than `count` slots are held. It also returns when any slot is released, and after an outage. */
export async function untilFewerSlots(watcher: Watcher, name: WireBytes, count: number, wait: Wait): Promise<void> {
  const { runtime, endpoints, closed } = watcher.transport;
  await within(watcher.transport, wait, async (signal) => {
    const watched = { key: prefixOf(name, "slot"), signal, isLegacy: false, isPrefix: true };
    try {
      for await (const seen of eventsAt(watcher.transport, endpoints.order()[0] ?? "", watched)) {
        if (seen === "progress") continue;
        if (seen === "gap" ? (await listSlots(watcher, name, { signal })).length < count : seen.value === null) return;
      }
    } catch (error) {
      if (signal.aborted || closed.aborted) return;
      if (!isOutage(error, true)) throw error;
      wait.onRetry?.(error);
      await runtime.sleep(backoffAfter(pollFailures, runtime), [signal, closed]);
    }
  });
}

/** spec/LEASES.md step 20. Returns false if the semaphore has a holder. It is safe to repeat at any time. */
export async function clearMarker(txn: Txn, name: WireBytes, limit: number, call: CallOptions): Promise<boolean> {
  const slots = Array.from({ length: limit }, (_, slot) => ({ key: numberedKey(name, "slot", slot), expectOneOf: [null] }));
  const checks = [{ key: name, expectOneOf: [markerOf(limit)] }, ...slots];
  const [result] = (await txn({ checks, commands: [{ kind: "delete", key: name }] }, call)).results;
  return !(result?.ok === false && result.error === "checkFailed" && result.failed > 0);
}

/** The outage or a pause outlasted the idempotency key. The write can no longer be applied, and its result can no longer be learned. */
export function isKeyExpired(error: unknown): error is RequestError {
  return error instanceof RequestError && latestOf(error).code === "idempotencyKeyExpired";
}

export function heldError(key: WireBytes, current: WireBytes | null, isPermanent: boolean): NothingHappened {
  const name = JSON.stringify(key);
  const who = limitIn(current) === null ? `another client holds ${name}` : `other clients hold the semaphore ${name}`;
  const message = isPermanent
    ? `${name} exists without a lease, so it will not expire: delete the key if no process uses it`
    : `${current === null ? `other clients are ahead in the queue for ${name}` : who}: wait longer, or try again later`;
  const details = isPermanent ? { current, hasLease: false } : { current };
  return new NothingHappened({ code: "held", message, status: null, endpoint: "", details });
}

/** Only improves a message, so it makes one local read and treats a failure or another version as "no". */
export async function hasNoLease({ readKey }: LockReader, key: WireBytes, version: number, { signal }: CallOptions): Promise<boolean> {
  const found = await readKey(key, { read: "local", maxAttempts: 1, timeoutMs: 1_000, signal }).catch(() => null);
  return found?.version === version && found.lease === undefined;
}

async function within<T>({ runtime }: Transport, { ms, signals }: Wait, run: (signal: AbortSignal) => Promise<T>): Promise<T | null> {
  if (signals.some((signal) => signal?.aborted)) return null;
  const over = new AbortController();
  const stop = () => over.abort();
  // A timer runs for at most 24 days. The waiter then retries and keeps waiting.
  const cancels = [runtime.after(ms, stop), ...signals.flatMap((signal) => (signal === undefined ? [] : [onAbort(signal, stop)]))];
  try {
    return await run(over.signal);
  } finally {
    for (const cancel of cancels) cancel();
  }
}
