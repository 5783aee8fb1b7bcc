import type { ReplicaId } from "../../protocol/types.ts";
import { busyMs } from "../core/batch-delay.ts";
import type { Context } from "../core/context.ts";
import { healthyRoundTripMs, otherVoters, slowQuorumMs } from "../core/round-trips.ts";

/**
 * How long an instance may block others before it is hedged. A shorter delay would preempt a
 * healthy owner. A busy process waits longer, because the Commit may already be in its queue
 * (LATENCY 72).
 */
export function hedgeDelayMs(ctx: Context, owner: ReplicaId): number {
  const { clock, limits } = ctx;
  return (
    Math.max(limits.hedgeAfterMs, decisionMs(ctx, owner)) +
    busyMs(clock, limits.hedgeBusyMs, limits)
  );
}

/**
 * The time in which a healthy owner's decision arrives. With up to three voters, a voter commits
 * what it accepts, which saves one round (PROPOSAL 24a).
 */
function decisionMs(ctx: Context, owner: ReplicaId): number {
  const quorumMs = slowQuorumMs(ctx);
  if (owner === ctx.identity.replica?.self) return 3 * quorumMs;
  const ownerMs = healthyRoundTripMs(ctx, owner);
  return otherVoters(ctx).length <= 2
    ? ownerMs + Math.max(ownerMs / 2, quorumMs)
    : 2.25 * (ownerMs + quorumMs);
}
