/** The peers that a member may resync from (RECONFIGURE 10c, TRUNCATION 6). */
import { thresholds } from "../../protocol/quorum.ts";
import { boundsLog } from "../../protocol/truncation.ts";
import type { ReplicaId } from "../../protocol/types.ts";
import { type Context, requireIdentity, suspected } from "../core/context.ts";

/**
 * The reachable peers that are in a later epoch, and so have executed all of K. A learner may have
 * truncated instances that another voter still needs, so a voter relies on one only if a slow
 * quorum is reachable and has no such peer.
 */
export function peersAhead(ctx: Context, epoch: number): ReplicaId[] {
  const ahead = [...ctx.health.all].flatMap(([id, peer]) =>
    peer.epoch > epoch && !suspected(ctx, id) ? [id] : [],
  );
  const link = ctx.identity.chain.at(-1);
  if (link === undefined || !boundsLog(link) || !link.voters.includes(requireIdentity(ctx).self))
    return ahead;
  const voters = ahead.filter((id) => link.voters.includes(id));
  const hasQuorum =
    link.voters.filter((id) => !suspected(ctx, id)).length >= thresholds(link.voters.length).slow;
  return voters.length === 0 && hasQuorum ? ahead : voters;
}
