/**
 * Lets time pass for leases. The replica's clock stays as it is: the replica would take a jump for
 * a process pause, which does not count against leases, and requests in flight would time out.
 */
import type { Parts } from "../../proposals/parts.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import type { LeaseId } from "../../protocol/types.ts";
import { asList, asObject, onlyFields } from "../http/fields.ts";
import { expected, leaseFromJson } from "../http/json.ts";

/** Bounds the proposals in flight, which the replica would otherwise refuse. */
const LEASES_AT_ONCE = 128;

/** @throws EpoxyError badRequest, before any time has passed */
export async function advanceTime(
  { watch, expiryClock, api }: Parts["leases"],
  options: unknown,
): Promise<void> {
  const { ms, keep } = parse(options);
  for (const lease of keep)
    if (!watch.live.has(lease))
      throw new EpoxyError(
        "badRequest",
        `the lease ${lease} cannot be kept: it has expired, was revoked, or is of another server`,
      );
  for (const lease of watch.live.keys()) if (!keep.has(lease)) watch.backdateTimer(lease, ms);
  const expired = [...watch.live]
    .filter(([lease]) => !keep.has(lease))
    .filter(([, { sinceMs, ttlMs }]) => expiryClock.elapsedMs() - sinceMs >= ttlMs)
    .map(([lease]) => lease);
  // A revocation has the effect of an expiry, but it has no grace period, and a concurrent renewal
  // cannot prevent it. So the result does not depend on timing.
  const revoke = (lease: LeaseId) => api.endLease({ lease, timeoutMs: fixedLimits.timeoutMaxMs });
  while (expired.length > 0) await Promise.all(expired.splice(0, LEASES_AT_ONCE).map(revoke));
}

function parse(options: unknown): { readonly ms: number; readonly keep: ReadonlySet<LeaseId> } {
  const where = "the argument";
  const { ms, keep = [] } = onlyFields(asObject(options, where), ["ms", "keep"], where);
  if (typeof ms !== "number" || !Number.isFinite(ms) || ms < 0)
    throw expected("ms", "a number of milliseconds, 0 or more");
  const leases = asList(keep, "keep").map((id, i) => leaseFromJson(id, `keep[${i}]`));
  return { ms, keep: new Set(leases) };
}
