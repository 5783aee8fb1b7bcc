/**
 * Closes the hours of idempotency keys one after the other, by ordinary proposals:
 * spec/KEYS.md, "Closing".
 */

import { BUCKETS_PER_HOUR } from "../../protocol/conflict.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import type { Command } from "../../protocol/types.ts";
import type { Propose } from "../api.ts";
import { type Context, currentLink } from "../core/context.ts";
import { permits } from "../core/status.ts";
import { agreedTime } from "./clocks.ts";
import { type ClosedHours, closableHour } from "./closed-hours.ts";

type Dependencies = { readonly propose: Propose; readonly closedHours: ClosedHours };

/** Closes at most one hour. */
export async function closeOldBuckets(
  ctx: Context,
  { propose, closedHours }: Dependencies,
): Promise<void> {
  const link = currentLink(ctx);
  const self = ctx.identity.replica?.self;
  if (link === null || self === undefined || !permits(ctx, "execute")) return;
  // A replica that has just started may not propose yet, but its first responses need the time.
  const closed = await closedHours.refresh();
  if (!permits(ctx, "closeBuckets")) return;
  const place = link.voters.indexOf(self);
  if (
    place < 0 ||
    closed === null ||
    !(isOver(ctx, closed + 1, place) || isOverdue(ctx, closedHours.foundMs(), place))
  )
    return;
  const hour = closed + 1;
  // One proposal closes all buckets of the hour, so no hour is ever half closed.
  const commands: Command[] = Array.from({ length: BUCKETS_PER_HOUR }, (_, bucket) => ({
    kind: "closeBucket",
    hour,
    bucket,
  }));
  await propose({ commands, idempotencyKey: null, timeoutMs: fixedLimits.timeoutDefaultMs });
  await closedHours.refresh();
}

/**
 * Whether it is this voter's turn to close the hour, by the clocks (rule 7). The first voter closes
 * an hour, and each further one steps in an hour later than the previous one, because a reachable
 * voter may still be unable to propose.
 */
function isOver(ctx: Context, hour: number, place: number): boolean {
  const nowMs = agreedTime(ctx);
  return nowMs !== null && hour <= closableHour(nowMs, ctx.limits) - place;
}

/**
 * Whether the hour is due by the monotonic time since the previous one was closed (rule 8). A clock
 * that was days ahead may have closed future hours. Timestamps then stall at the newest closed
 * hour, and without this rule no idempotency record would be deleted until the clocks catch up.
 */
function isOverdue({ clock, limits }: Context, closedHourMs: number, place: number): boolean {
  return clock.monotonicMs() - closedHourMs >= limits.hourPaceMs * (1 + place / 10);
}
