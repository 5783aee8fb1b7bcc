/**
 * This process's lease timers (spec/LEASES.md, "Time"). A lease is `live` from when the process executes its grant or a scan finds it, and
 * each newer renewal restarts its timer. Once its record is gone, it is `ended` until its keys are deleted.
 *
 * The timers are not stored, so a restart can only delay an expiry. They decide when `endLease` is proposed, and execution never depends on
 * them.
 */
import type { Change, LeaseId, LeaseState } from "../../protocol/types.ts";
import type { ExpiryClock } from "./expiry-clock.ts";

export type LiveLease = {
  readonly ttlMs: number;
  readonly renewals: number;
  /** When this process first saw this number of renewals, by the expiry clock. */
  readonly sinceMs: number;
};

export type EndedLease = {
  /** When this process noticed that the lease had expired or was revoked, by the expiry clock. */
  readonly sinceMs: number;
  /** Whether an `endLease` of this process has confirmed it. Until then it is only a hint, and no key is deleted (step 11a). */
  readonly isConfirmed: boolean;
};

export type LeaseWatch = {
  readonly live: ReadonlyMap<LeaseId, LiveLease>;
  /** Leases that appear to be expired or revoked, and may have keys left. */
  readonly ended: ReadonlyMap<LeaseId, EndedLease>;
  /** Updates the timers from the grants, renewals and revocations that this process executes. */
  onExecuted(change: Change): void;
  /** Starts the TTL of a lease from now. */
  startTimer(id: LeaseId, state: LeaseState): void;
  /** Stops timing a lease whose record is gone, and queues it for the deletion of its keys. */
  markMissing(id: LeaseId): void;
  /** Like `markMissing`, for a lease whose expiry or revocation is confirmed by consensus. */
  confirmEnded(id: LeaseId): void;
  dropEnded(id: LeaseId): void;
  /** Moves a lease to the back of `live`, without changing its timer. */
  moveToBack(id: LeaseId): void;
  clear(): void;
};

export function createLeaseWatch(expiryClock: Omit<ExpiryClock, "tick">): LeaseWatch {
  const live = new Map<LeaseId, LiveLease>();
  const ended = new Map<LeaseId, EndedLease>();

  function startTimer(id: LeaseId, state: LeaseState): void {
    live.set(id, { ...state, sinceMs: expiryClock.upperBoundMs() });
  }

  function markMissing(id: LeaseId): void {
    live.delete(id);
    if (!ended.has(id)) ended.set(id, { sinceMs: expiryClock.elapsedMs(), isConfirmed: false });
  }

  return {
    live,
    ended,
    onExecuted({ writes }) {
      if (!expiryClock.isStarted()) return;
      for (const write of writes) {
        if (write.kind !== "lease") continue;
        const id = write.id as LeaseId;
        if (write.record === null) markMissing(id);
        // Executions may be reported out of order.
        else if (write.record.renewals > (live.get(id)?.renewals ?? -1)) startTimer(id, write.record);
      }
    },
    startTimer,
    markMissing,
    confirmEnded(id) {
      live.delete(id);
      ended.set(id, { sinceMs: expiryClock.elapsedMs(), isConfirmed: true });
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
    },
  };
}
