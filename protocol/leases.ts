/**
 * What commands do to leases. spec/LEASES.md has the rules, and the argument why they are the same
 * at every replica.
 */
import { unreachable } from "./assert.ts";
import type { Limits } from "./limits.ts";
import type { Overlay } from "./overlay.ts";
import type { CommandResult, LeaseCommand, LeaseId, LeaseState, View } from "./types.ts";

/**
 * A placeholder for an expired or revoked lease during a snapshot transfer, so that a late page
 * cannot resurrect it. All other replicas drop the record at once. Commands treat both the same.
 */
export const ENDED_LEASE: LeaseState = { ttlMs: 0, renewals: 0 };

/** The lease, if it was granted and has neither expired nor been revoked. */
export function getLease(view: View, id: LeaseId): LeaseState | null {
  const lease = view.get("lease", id);
  return lease === null || isEnded(lease) ? null : lease;
}

export function isEnded(lease: LeaseState): boolean {
  return lease.ttlMs === 0;
}

/**
 * Whether a lease with this TTL is long. Voters store the time counted for such a lease, so that a
 * restart does not begin the count again (LEASES 25 and 26).
 */
export function isLongTtl(ttlMs: number, limits: Pick<Limits, "shortLeaseTtlMsMax">): boolean {
  return ttlMs > limits.shortLeaseTtlMsMax;
}

/** Whether `a` is a later state than `b` of one live lease at one replica (LEASES 14). */
export function isLaterLease(a: LeaseState, b: LeaseState): boolean {
  return a.renewals > b.renewals || (a.attachments ?? -1) > (b.attachments ?? -1);
}

/**
 * Makes a release in flight fail (LEASES 29).
 * @returns false if the lease does not exist
 */
export function attachTo(state: Overlay, id: LeaseId): boolean {
  const lease = getLease(state, id);
  if (lease?.attachments !== undefined)
    state.put({ kind: "lease", id, record: { ...lease, attachments: lease.attachments + 1 } });
  return lease !== null;
}

export function applyToLease(
  state: Overlay,
  command: Exclude<LeaseCommand, { kind: "deleteLeased" }>,
): CommandResult {
  const { lease: id } = command;
  if (command.kind === "grantLease") {
    const { ttlMs } = command;
    state.put({ kind: "lease", id, record: { ttlMs, renewals: 0 } });
    return { kind: "leaseGranted", lease: id, ttlMs };
  }
  const lease = getLease(state, id);
  if (lease === null) return { kind: "leaseNotFound" };
  switch (command.kind) {
    case "renewLease":
      state.put({ kind: "lease", id, record: { ...lease, renewals: lease.renewals + 1 } });
      return { kind: "leaseRenewed", ttlMs: lease.ttlMs };
    case "endLease":
      // The number is in no result, because renewals that commute would give different ones.
      if (command.renewals !== null && command.renewals !== lease.renewals)
        return { kind: "leaseRenewed", ttlMs: lease.ttlMs };
      state.put({ kind: "lease", id, record: null });
      return { kind: "leaseEnded" };
    case "releaseLease":
      if (command.attachments === lease.attachments && command.renewals === lease.renewals) {
        state.put({ kind: "lease", id, record: null });
        return { kind: "leaseEnded" };
      }
      if (lease.attachments === undefined)
        state.put({ kind: "lease", id, record: { ...lease, attachments: 0 } });
      return { kind: "leaseRenewed", ttlMs: lease.ttlMs };
    default:
      return unreachable(command);
  }
}

/**
 * No lease has this many renewals, so an `endLease` that expects them is only a barrier. The probes
 * of expiry expect one more, by which a full store tells them from a client's request.
 */
export const BARRIER_RENEWALS = Number.MAX_SAFE_INTEGER - 1;
