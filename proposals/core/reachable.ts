/**
 * Whether a quorum is reachable. This only decides which requests fail fast: safety never depends
 * on it.
 */

import { isReceivingSnapshot } from "../../protocol/chain.ts";
import { frontierWithin } from "../../protocol/frontier.ts";
import { thresholds } from "../../protocol/quorum.ts";
import type { ReplicaId } from "../../protocol/types.ts";
import { type Context, currentLink, suspected } from "./context.ts";
import type { Peer } from "./health.ts";

type TimeOf = (peer: Peer, id: ReplicaId) => number | null | undefined;

const lastReplyMs: TimeOf = ({ lastSeenMs }) => lastSeenMs;

/**
 * The latest time since which a slow quorum of the active epoch has responded, or -Infinity. This
 * replica counts as responding at `atMs`. A peer that cannot vote does not count.
 *
 * @param timeOf when a peer last responded, if not every reply counts
 */
export function quorumSeenMs(
  ctx: Context,
  timeOf = lastReplyMs,
  atMs = ctx.clock.monotonicMs(),
): number {
  const link = currentLink(ctx);
  if (link === null) return -Infinity;
  const times = link.voters.map((id) => {
    if (id === ctx.identity.replica?.self) return atMs;
    const peer = ctx.health.get(id);
    return peer !== undefined && canVote(ctx, peer, atMs)
      ? (timeOf(peer, id) ?? -Infinity)
      : -Infinity;
  });
  // Every request calls this, and for a few voters counting is much cheaper than sorting.
  const { slow } = thresholds(times.length);
  let seenMs = -Infinity;
  for (const candidate of times) {
    let count = 0;
    for (const time of times) if (time >= candidate) count++;
    if (count >= slow && candidate > seenMs) seenMs = candidate;
  }
  return seenMs;
}

/** Whether a slow quorum has responded since `withinMs` before `atMs`. */
export function hasRecentQuorum(
  ctx: Context,
  withinMs: number,
  atMs = ctx.clock.monotonicMs(),
): boolean {
  return atMs - quorumSeenMs(ctx, lastReplyMs, atMs) < withinMs;
}

/** Whether the log here was truncated past the peer, as of its last sync. */
export function isLeftBehind({ identity, progress }: Context, { epoch, sync }: Peer): boolean {
  // Within one epoch, the floor can only seem to have passed it, if another process has had a later
  // sync.
  return (
    sync !== null &&
    epoch < (identity.replica?.epoch ?? 0) &&
    !frontierWithin(progress.globalFloor, sync.executed)
  );
}

/**
 * A peer that receives a snapshot, or was left behind, responds but does not vote
 * (TRUNCATION step 6). Just after an epoch has ended, a healthy peer can seem left behind until its
 * next heartbeat, so that takes effect only after `quorumLostMs`.
 */
function canVote(ctx: Context, peer: Peer, atMs: number): boolean {
  if (isReceivingSnapshot(peer)) return false;
  return (
    !isLeftBehind(ctx, peer) ||
    atMs - (peer.withinLogMs ?? Number.NEGATIVE_INFINITY) < ctx.limits.quorumLostMs
  );
}

/** Why no quorum is reachable, for the readiness report. */
export function quorumProblem(ctx: Context): string {
  const voters = currentLink(ctx)?.voters ?? [];
  const reached = voters.filter((id) => !suspected(ctx, id));
  const peers = reached.flatMap((id) =>
    id === ctx.identity.replica?.self ? [] : (ctx.health.get(id) ?? []),
  );
  const behind = peers.filter((peer) => !canVote(ctx, peer, ctx.clock.monotonicMs())).length;
  const problem = `only ${reached.length} of ${voters.length} voters can be reached`;
  return behind === 0
    ? problem
    : `${problem}, and ${behind} of them must catch up or resync before voting`;
}
