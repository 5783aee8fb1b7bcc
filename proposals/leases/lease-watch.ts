/**
 * This process's lease timers (spec/LEASES.md, "Time"). A lease is `live` from when the process
 * executes its grant or a scan finds it, and each newer renewal restarts its timer. Once its record
 * is gone, it is `ended` until its keys are deleted.
 *
 * A restart loses the timers, which can only delay an expiry. counts.ts brings back those of long
 * leases. Timers decide when `endLease` is proposed, and execution never depends on them.
 */
import { isLongTtl } from "../../protocol/leases.ts";
import type { Limits } from "../../protocol/limits.ts";
import type { Change, Key, LeaseCount, LeaseId, LeaseState } from "../../protocol/types.ts";
import type { ExpiryClock } from "./expiry-clock.ts";

export type LiveLease = {
  readonly ttlMs: number;
  readonly renewals: number;
  /**
   * When this process first saw this number of renewals, by the expiry clock, less the time that
   * was counted before.
   */
  readonly sinceMs: number;
};

export type EndedLease = {
  /** When this process last saw the deletion of its keys make progress, by the expiry clock. */
  readonly sinceMs: number;
  /** The first key that was left then. Absent until the keys are listed. */
  readonly firstKey?: Key;
  /**
   * Whether an `endLease` of this process has confirmed it. Until then it is only a hint, and no
   * key is deleted (LEASES 11a).
   */
  readonly isConfirmed: boolean;
};

export type LeaseWatch = {
  readonly live: ReadonlyMap<LeaseId, LiveLease>;
  /** The long leases among `live`, by the shard that stores their counts. No set is empty. */
  readonly longByShard: ReadonlyMap<string, ReadonlySet<LeaseId>>;
  /** The number of long leases in `live`, or that of the others. */
  count(isLong: boolean): number;
  /**
   * Whether short leases take half of their limit. Unused ones are then released instead of being
   * left to expire (LEASES 29a).
   */
  areShortScarce(): boolean;
  /** Leases that appear to be expired or revoked, and may have keys left. */
  readonly ended: ReadonlyMap<LeaseId, EndedLease>;
  /** Updates the timers from the grants, renewals and revocations that this process executes. */
  onExecuted(change: Change): void;
  /** Starts the TTL of a lease from now. */
  startTimer(id: LeaseId, state: LeaseState): void;
  /**
   * Continues from a stored count, if that is for the same renewals and ahead of the timer
   * (LEASES 27).
   */
  advanceTimer(count: LeaseCount): void;
  /**
   * Counts `ms` more against a lease. Only the test server may do so, because the lease can then
   * expire while its holder still relies on it.
   */
  backdateTimer(id: LeaseId, ms: number): void;
  restartLongTimers(): void;
  /** Stops timing a lease whose record is gone, and queues it for the deletion of its keys. */
  markMissing(id: LeaseId): void;
  /** Like `markMissing`, for a lease whose expiry or revocation is confirmed by consensus. */
  confirmEnded(id: LeaseId): void;
  /**
   * Takes the first key that an ended lease has left, and drops a lease without one. Keys are
   * deleted in order, so another first key shows progress (LEASES 11c).
   * @returns whether the deletion has made progress, and is not complete
   */
  recordProgress(id: LeaseId, firstKey: Key | undefined): boolean;
  dropEnded(id: LeaseId): void;
  /** Moves a lease to the back of `live`, without changing its timer. */
  moveToBack(id: LeaseId): void;
  clear(): void;
};

export function createLeaseWatch(
  expiryClock: Omit<ExpiryClock, "tick">,
  limits: Limits,
): LeaseWatch {
  const live = new Map<LeaseId, LiveLease>();
  const ended = new Map<LeaseId, EndedLease>();
  const longByShard = new Map<string, Set<LeaseId>>();
  let longCount = 0;

  function startTimer(id: LeaseId, state: LeaseState): void {
    live.set(id, { ...state, sinceMs: expiryClock.upperBoundMs() });
    if (!isLongTtl(state.ttlMs, limits)) return;
    const shard = longByShard.get(shardOf(id)) ?? new Set();
    if (!shard.has(id)) longCount++;
    longByShard.set(shardOf(id), shard.add(id));
  }

  function stopTimer(id: LeaseId): void {
    live.delete(id);
    const shard = longByShard.get(shardOf(id));
    if (shard?.delete(id)) longCount--;
    if (shard?.size === 0) longByShard.delete(shardOf(id));
  }

  function markMissing(id: LeaseId): void {
    stopTimer(id);
    if (!ended.has(id)) ended.set(id, { sinceMs: expiryClock.elapsedMs(), isConfirmed: false });
  }

  return {
    live,
    longByShard,
    count: (isLong) => (isLong ? longCount : live.size - longCount),
    areShortScarce: () => live.size - longCount >= limits.leasesMax / 2,
    ended,
    onExecuted({ writes }) {
      if (!expiryClock.isStarted()) return;
      for (const write of writes) {
        if (write.kind !== "lease") continue;
        const id = write.id as LeaseId;
        if (write.record === null) markMissing(id);
        // Executions may be reported out of order.
        else if (write.record.renewals > (live.get(id)?.renewals ?? -1))
          startTimer(id, write.record);
      }
    },
    startTimer,
    advanceTimer({ lease, renewals, countedMs }) {
      const timer = live.get(lease);
      const sinceMs = expiryClock.upperBoundMs() - countedMs;
      if (timer?.renewals === renewals && sinceMs < timer.sinceMs)
        live.set(lease, { ...timer, sinceMs });
    },
    backdateTimer(id, ms) {
      const timer = live.get(id);
      if (timer === undefined) return;
      // A recent renewal's timestamp is ahead of the clock, and fractions add rounding errors.
      const sinceMs = Math.floor(Math.min(timer.sinceMs, expiryClock.elapsedMs()) - ms);
      live.set(id, { ...timer, sinceMs });
    },
    restartLongTimers() {
      for (const [id, timer] of live) if (isLongTtl(timer.ttlMs, limits)) startTimer(id, timer);
    },
    markMissing,
    confirmEnded(id) {
      stopTimer(id);
      ended.set(id, { sinceMs: expiryClock.elapsedMs(), isConfirmed: true });
    },
    recordProgress(id, firstKey) {
      if (firstKey === undefined) ended.delete(id);
      const lease = ended.get(id);
      if (lease === undefined || firstKey === undefined || firstKey === lease.firstKey)
        return false;
      ended.set(id, { ...lease, firstKey, sinceMs: expiryClock.upperBoundMs() });
      return true;
    },
    dropEnded: (id) => void ended.delete(id),
    moveToBack(id) {
      const lease = live.get(id);
      live.delete(id);
      if (lease !== undefined) live.set(id, lease);
    },
    clear() {
      live.clear();
      ended.clear();
      longByShard.clear();
      longCount = 0;
    },
  };
}

/** Stored records are named by it, so it must never change. */
function shardOf(id: LeaseId): string {
  return id.slice(-2);
}
