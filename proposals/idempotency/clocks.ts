/**
 * The cluster time, as agreed by the voters' clocks. Timestamps and the closing of hours use it
 * (spec/KEYS.md, "The time"). It reads the same heartbeats as the median clock, but takes each time
 * as the peer reported it. An offset from our own clock would follow a jump of that clock, so that
 * all voters would seem to agree with the wrong time.
 */

import { EpoxyError } from "../../protocol/errors.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import { thresholds } from "../../protocol/quorum.ts";
import type { ReplicaId } from "../../protocol/types.ts";
import { type Context, currentLink, membersOf, respondedSince } from "../core/context.ts";
import { refusalError } from "../core/status.ts";

type ShownTime = { readonly id: ReplicaId; readonly wallMs: number };

/** The wall clocks of this replica and of the voters that responded within limits.quorumLostMs. */
function voterClocks(ctx: Context): readonly ShownTime[] {
  const self = ctx.identity.replica?.self;
  const sinceMs = ctx.clock.monotonicMs() - ctx.limits.quorumLostMs;
  return (currentLink(ctx)?.voters ?? []).flatMap((id) => {
    if (id === self) return { id, wallMs: ctx.clock.wallMs() };
    const wallMs = respondedSince(ctx, id, sinceMs) ? ctx.health.get(id)?.sync?.wallMs : undefined;
    return wallMs === undefined ? [] : { id, wallMs };
  });
}

/**
 * This replica's clock, clamped to near the median of all. Null if no quorum of clocks agrees,
 * since any of them could be wrong.
 */
export function agreedTime(ctx: Context): number | null {
  const clocks = voterClocks(ctx)
    .map(({ wallMs }) => wallMs)
    .sort((a, b) => a - b);
  const { slow } = thresholds(currentLink(ctx)?.voters.length ?? 1);
  const isAgreed = clocks.some(
    (ms, i) => (clocks[i + slow - 1] ?? Number.POSITIVE_INFINITY) - ms <= fixedLimits.clocksAgreeMs,
  );
  const low = clocks[Math.ceil(clocks.length / 2) - 1];
  const high = clocks[Math.floor(clocks.length / 2)];
  if (!isAgreed || low === undefined || high === undefined) return null;
  return Math.min(
    Math.max(ctx.clock.wallMs(), low - fixedLimits.clocksDifferMs),
    high + fixedLimits.clocksDifferMs,
  );
}

/**
 * The error for a request with an idempotency key when the clocks disagree. Other requests need no
 * clock.
 */
export function clocksDisagree(ctx: Context): EpoxyError {
  if (voterClocks(ctx).length < thresholds(currentLink(ctx)?.voters.length ?? 1).slow)
    return refusalError(ctx, "noQuorum", "propose");
  const members = membersOf(ctx)?.members;
  const shown = voterClocks(ctx).map(({ id, wallMs }) => {
    const name = members?.find((member) => member.id === id)?.name ?? `replica ${id}`;
    return `${name} ${new Date(wallMs).toISOString()}`;
  });
  return new EpoxyError(
    "notReady",
    `the clocks of too few datacenters agree, so a repeated request cannot be recognised by its idempotency key: ${shown.join(", ")}. Correct the clock that is wrong; nothing was proposed`,
  );
}
