/** Round-trip times to the other replicas, measured from their replies. */
import { thresholds } from "../../protocol/quorum.ts";
import type { ReplicaId } from "../../protocol/types.ts";
import { type Context, currentLink, suspected } from "./context.ts";

/** Assumed for a replica that has not replied yet. */
const UNKNOWN_MS = 100;

export function roundTripMs(ctx: Context, id: ReplicaId): number {
  return ctx.health.get(id)?.roundTripMs ?? UNKNOWN_MS;
}

/**
 * The round trip to a peer, capped for the hedge delay. The replies that a fault has delayed
 * inflate the average, which must not give the peer more time at its next fault (LATENCY 72).
 */
export function healthyRoundTripMs(ctx: Context, id: ReplicaId): number {
  return Math.min(
    roundTripMs(ctx, id),
    Math.min(...(ctx.health.get(id)?.heartbeatsMs ?? [])) + slowQuorumMs(ctx),
  );
}

/**
 * The round-trip time to the nearest quorum that includes this replica. 0 if too few peers are
 * reachable.
 */
export function quorumRoundTripMs(
  ctx: Context,
  others: readonly ReplicaId[],
  quorum: number,
  tripMs = roundTripMs,
): number {
  const roundTrips = others.filter((id) => !suspected(ctx, id)).map((id) => tripMs(ctx, id));
  return roundTrips.sort((a, b) => a - b)[quorum - 2] ?? 0;
}

export function otherVoters(ctx: Context): ReplicaId[] {
  return (currentLink(ctx)?.voters ?? []).filter((id) => id !== ctx.identity.replica?.self);
}

/** `quorumRoundTripMs` for a slow quorum of the active epoch. */
export function slowQuorumMs(ctx: Context): number {
  const link = currentLink(ctx);
  return link === null
    ? 0
    : quorumRoundTripMs(ctx, otherVoters(ctx), thresholds(link.voters.length).slow);
}

/**
 * The base of the recovery timeouts: time enough to commit and execute an instance on the slow path
 * (PROPOSAL 63).
 */
export function baseTimeoutMs(ctx: Context): number {
  return Math.max(ctx.limits.recoverAfterMs, 3 * slowestRoundTripMs(ctx));
}

/** The slowest round trip to a voter. Learners do not count, because no instance waits for them. */
function slowestRoundTripMs(ctx: Context): number {
  const voters = currentLink(ctx)?.voters ?? [];
  return Math.max(
    0,
    ...voters.map((id) => (suspected(ctx, id) ? 0 : (ctx.health.get(id)?.roundTripMs ?? 0))),
  );
}
