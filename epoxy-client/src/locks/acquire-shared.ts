/**
 * Acquires a slot of a semaphore, or a lock in the order of arrival (spec/LEASES.md steps 19 to
 * 24).
 */

import { backoffMs } from "../../../retry/backoff.ts";
import type { WireBytes } from "../core/bytes.ts";
import { NothingHappened } from "../core/errors.ts";
import { callOptionsOf } from "../kv/commands.ts";
import type { LeaseHandle } from "../kv/leases.ts";
import { type Acquirer, type ElectOptions, type Wanted, waitOf } from "./acquire.ts";
import type { Held, LockHandle } from "./holdings.ts";
import { limitIn, markerOf, numberedKey, recordOf, slotOf } from "./lock-keys.ts";
import {
  enqueue,
  type Place,
  PlaceLost,
  type Session,
  setRecord,
  untilHead,
  versionAt,
} from "./lock-queue.ts";
import { listSlots, listWaiting } from "./lock-status.ts";
import type { Turn } from "./lock-turns.ts";
import {
  type Blocked,
  clearMarker,
  heldError,
  isKeyExpired,
  permanentSlotsAdvice,
  stillHeld,
  type Txn,
  untilFewerSlots,
  untilUnlocked,
} from "./lock-waits.ts";
import { isOutage, outageBackoff } from "./outages.ts";

/**
 * `limit` is 1 for a lock. `turn` is null for an ordered call, which waits in the cluster's queue
 * instead.
 */
export type Mode = { readonly limit: number; readonly turn: Turn | null };
type Acquired = {
  readonly version: number;
  readonly slot?: Omit<NonNullable<Held["slot"]>, "clear">;
};
type Retry = <T>(send: () => Promise<T>, lease?: LeaseHandle) => Promise<T>;

/** @throws NothingHappened, OutcomeUnknown, TypeError */
export async function acquireShared(
  acquirer: Acquirer,
  wanted: Wanted,
  mode: Mode,
  options: ElectOptions,
): Promise<LockHandle> {
  const { transport, holdings } = acquirer;
  const { key, kind } = wanted;
  const call = callOptionsOf(options);
  const waitMs = waitOf(options);
  const deadlineMs = transport.runtime.nowMs() + waitMs;
  const leftMs = () => deadlineMs - transport.runtime.nowMs();
  const retry = createRetry(acquirer, options, leftMs);
  for (;;) {
    const own = await retry(() => acquirer.keepLease({ ...call, ttlMs: options.ttlMs }));
    const { lease } = own;
    const session: Session = {
      ...acquirer,
      name: key,
      owner: wanted.value,
      lease,
      wait: () => ({
        ms: leftMs(),
        signals: [call.signal, lease.signal],
        onRetry: options.onRetry,
      }),
      read: (send) => retry(() => send(call), lease),
      async write(txn) {
        const write = { ...call, idempotencyKey: transport.requestKeys.make() };
        const [result] = (await retry(() => acquirer.txn(txn, write), lease)).results;
        if (result === undefined || (!result.ok && result.error === "leaseNotFound"))
          throw new PlaceLost();
        return result;
      },
    };
    try {
      const place = mode.turn === null ? await waitInQueue(session, waitMs) : null;
      const { version, slot } = await contend(session, acquirer.txn, mode, place);
      if (lease.signal.aborted) throw new PlaceLost();
      const clear = (given = {}) =>
        clearMarker(acquirer.txnOnRelease, key, mode.limit, callOptionsOf(given));
      return holdings.add({ ...own, key, kind, version, slot: slot && { ...slot, clear } });
    } catch (error) {
      // Revoking the lease leaves the queue, and undoes a write with an unknown outcome, even if
      // that write comes later.
      const revoked = holdings.track(lease.revoke().catch(() => undefined));
      if (!(error instanceof PlaceLost)) throw error;
      await revoked;
    }
  }
}

/** Retries a request during outages until the wait is over. */
function createRetry(
  { transport: { runtime, closed } }: Acquirer,
  options: ElectOptions,
  leftMs: () => number,
): Retry {
  let hasResponded = false;
  return async (send, lease) => {
    for (let failures = 0; ; failures++) {
      if (lease?.signal.aborted === true && !closed.aborted) throw new PlaceLost();
      try {
        const response = await send();
        hasResponded = true;
        return response;
      } catch (error) {
        if (leftMs() <= 0 || !(isOutage(error, hasResponded) || isKeyExpired(error))) throw error;
        options.onRetry?.(error);
        const delayMs = backoffMs(outageBackoff, failures, runtime.random());
        await runtime.sleep(Math.min(leftMs(), delayMs), [callOptionsOf(options).signal, closed]);
        if (lease !== undefined && isKeyExpired(error)) throw new PlaceLost();
      }
    }
  };
}

/** Returns when no waiter is ahead. A call that does not wait takes no place (step 23). */
async function waitInQueue(session: Session, waitMs: number): Promise<Place | null> {
  if (waitMs <= 0) {
    const waiting = await session.read((call) => listWaiting(session, session.name, call));
    if (waiting.length > 0) throw heldError(session.name, null, false);
    return null;
  }
  const place = await enqueue(session);
  await untilHead(session, place);
  return place;
}

async function contend(
  session: Session,
  txn: Txn,
  mode: Mode,
  place: Place | null,
): Promise<Acquired> {
  const { name } = session;
  const { limit, turn } = mode;
  for (;;) {
    const tried = await tryAcquire(session, mode, place);
    if (!("current" in tried)) return tried;
    const theirs = limitIn(tried.current);
    if (theirs !== null && theirs !== limit) {
      if (await session.read((call) => clearMarker(txn, name, theirs, call))) continue;
      if (limit > 1) throw mismatchError(name, limit, theirs);
    }
    const wait = session.wait();
    if (wait.ms <= 0) throw await stillHeld(session, name, limit, tried, wait.signals[0]);
    // A slot may be free by the time that this call gets the turn.
    if (await turn?.take(wait)) continue;
    const jitter = turn?.jitterMs ?? null;
    await (theirs === null
      ? untilUnlocked(session, name, wait, jitter)
      : untilFewerSlots(session, name, limit, wait, jitter));
  }
}

/** Steps 19 and 23. */
async function tryAcquire(
  session: Session,
  mode: Mode,
  place: Place | null,
): Promise<Acquired | Blocked> {
  const { limit } = mode;
  const { name, owner, lease } = session;
  const marker = markerOf(limit);
  for (;;) {
    const index = limit === 1 ? undefined : await findFreeSlot(session, mode);
    if (index === null) return { current: marker };
    const slot = index === undefined ? null : { index, key: numberedKey(name, "slot", index) };
    const checks = [
      { key: name, expectOneOf: slot === null ? [null] : [null, marker] },
      ...(slot === null ? [] : [{ key: slot.key, expectOneOf: [null] }]),
      ...(place === null ? [] : [{ key: place.key, expectVersion: place.version }]),
    ];
    const commands = [
      {
        kind: "set",
        key: name,
        ...(slot === null ? { value: owner, lease: lease.id } : { value: marker }),
      } as const,
      ...(slot === null ? [] : [setRecord(slot.key, { owner, limit }, lease)]),
      ...(place === null
        ? []
        : [setRecord(place.key, { owner, ticket: place.ticket, served: true }, lease)]),
    ];
    const result = await session.write({ checks, commands });
    if (result.ok)
      return {
        version: versionAt(result, 0),
        ...(slot && { slot: { ...slot, marker, version: versionAt(result, 1) } }),
      };
    if (result.error === "checkFailed" && result.failed === 0)
      return { current: result.current, version: result.version };
    if (result.error !== "checkFailed" || checks[result.failed]?.key !== slot?.key)
      throw new PlaceLost();
  }
}

/**
 * Chooses at random, so that concurrent clients rarely collide. Returns null if all slots are held.
 */
async function findFreeSlot(session: Session, { limit, turn }: Mode): Promise<number | null> {
  const slots = await session.read((call) => listSlots(session, session.name, call));
  for (const { value, lease } of slots) {
    const theirs = recordOf(value)?.limit ?? limit;
    if (theirs !== limit) throw mismatchError(session.name, limit, theirs, lease === undefined);
  }
  const held = new Set(slots.map(({ key }) => slotOf(key)));
  const free = Array.from({ length: limit }, (_, slot) => slot).filter((slot) => !held.has(slot));
  turn?.admit(free.length);
  return free[Math.floor(session.transport.runtime.random() * free.length)] ?? null;
}

function mismatchError(
  name: WireBytes,
  ours: number,
  limit: number,
  isPermanent = false,
): NothingHappened {
  const advice = isPermanent
    ? `, and has ${permanentSlotsAdvice(name)}`
    : ": use the same limit, or try again when it has no holders";
  const message = `the semaphore ${JSON.stringify(name)} is held with the limit ${limit}, not ${ours}${advice}`;
  return new NothingHappened({
    code: "limitMismatch",
    message,
    status: null,
    endpoint: "",
    details: { limit },
  });
}
