/**
 * Broadcasts a commit to every member, with retries for those that are reachable. An unreachable
 * member gets it by catch-up: the instance stays in the log until the advertised floor of every
 * member has passed it, or the log is truncated.
 */

import { type Backoff, backoffMs } from "../../lib/retry/backoff.ts";
import { includesId } from "../../protocol/deps.ts";
import type { CommittedInstance } from "../../protocol/messages.ts";
import type { ReplicaId } from "../../protocol/types.ts";
import { busyMs } from "../core/batch-delay.ts";
import { type Context, replicationPeers, suspected } from "../core/context.ts";
import { timeFor } from "../core/quorum-call.ts";
import type { PeerRequestOptions } from "../ports.ts";
import { type ShortCommit, shortCommitOf, takesShortCommit } from "./short-commit.ts";

/** It needs no cap, because `commitAttempts` ends the retries. */
const RESEND_BACKOFF: Backoff = { firstMs: 100, maxMs: Infinity };

export function commitEverywhere(ctx: Context, instance: CommittedInstance): void {
  // Without a conflict in flight, no client is known to wait for this commit. So it may be delayed
  // as long as the next pre-accept, to share that message.
  const { traces, predecessors = [] } = ctx.inFlight.proposals.get(instance.id) ?? {};
  const isUrgent = instance.deps.explicit.some((id) => !includesId(predecessors, id));
  const mayWaitMs = isUrgent
    ? 0
    : ctx.limits.commitWaitMs + busyMs(ctx.clock, ctx.limits.batchPauseMaxMs, ctx.limits);
  const options = {
    timeoutMs: timeFor(instance.value, ctx.limits),
    signal: ctx.stop.signal,
    mayWaitMs,
    traces,
  };
  const short = shortCommitOf(ctx, instance);
  for (const to of replicationPeers(ctx)) {
    if (short !== null && takesShortCommit(ctx, to, instance.epoch))
      void commitShortAt(ctx, to, short, instance, options);
    else void commitAt(ctx, to, instance, options);
  }
}

/**
 * Unless the voter acknowledges the short Commit, the whole one follows without delay
 * (PROPOSAL 51b).
 */
async function commitShortAt(
  ctx: Context,
  to: ReplicaId,
  short: ShortCommit,
  instance: CommittedInstance,
  options: PeerRequestOptions,
): Promise<void> {
  const response = await ctx.peers.request(to, short, options).catch((error: unknown) => {
    ctx.logFailure("no reply to a short Commit", error, { peer: to });
    return null;
  });
  const isAcknowledged =
    response !== null && ctx.health.recordReply(to, response, null) && response.reply.kind === "ok";
  ctx.meter.count("epoxy_short_commits_total", {
    outcome: isAcknowledged ? "acknowledged" : "failed",
  });
  if (!isAcknowledged && !suspected(ctx, to))
    await commitAt(ctx, to, instance, { ...options, mayWaitMs: 0 });
}

async function commitAt(
  ctx: Context,
  to: ReplicaId,
  instance: CommittedInstance,
  options: PeerRequestOptions,
): Promise<void> {
  const { id, epoch, value, deps } = instance;
  for (
    let attempt = 0;
    attempt < ctx.limits.commitAttempts && !ctx.stop.signal.aborted;
    attempt++
  ) {
    try {
      const response = await ctx.peers.request(
        to,
        { kind: "commit", id, epoch, value, deps },
        options,
      );
      if (ctx.health.recordReply(to, response, null) && response.reply.kind !== "refused") return;
    } catch (error) {
      // Retry below, unless the member is suspected.
      ctx.logFailure("no reply to a Commit", error, { instance: id, peer: to });
    }
    if (suspected(ctx, to)) return;
    await ctx.clock.sleep(backoffMs(RESEND_BACKOFF, attempt), ctx.stop.signal);
  }
}
