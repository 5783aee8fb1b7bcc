/** Monitors a frozen epoch: reports it, and takes over an epoch change whose driver died. */

import { instanceName } from "../../protocol/ids.ts";
import type { Epoch } from "../../protocol/types.ts";
import type { FrozenEpoch } from "../api.ts";
import { type Context, currentLink, requireIdentity } from "../core/context.ts";
import { hasStatus, permits, reportedStatus, whyRefused } from "../core/status.ts";
import { finishFrozenEpoch } from "./reconfigure.ts";

export type FrozenEpochMonitor = {
  /** Called whenever the identity has been read from the store. */
  update(): void;
  /** How long this replica's epoch has been frozen, and why, for metrics and `epoxy doctor`. */
  report(): FrozenEpoch | null;
  /**
   * Ends an epoch that stays frozen. Takeovers are staggered: each voter waits a second longer than
   * the previous one.
   */
  takeOverIfDue(): Promise<void>;
};

export function createFrozenEpochMonitor(ctx: Context): FrozenEpochMonitor {
  let seen: { readonly epoch: Epoch | null; readonly sinceMs: number } = {
    epoch: null,
    sinceMs: 0,
  };
  /** Since when this voter has waited for another one to close the epoch. */
  let waitingSinceMs: number | null = null;
  return {
    update() {
      const epoch = endingEpoch(ctx);
      if (epoch !== seen.epoch) seen = { epoch, sinceMs: ctx.clock.monotonicMs() };
    },
    report() {
      const epoch = endingEpoch(ctx);
      if (epoch === null) return null;
      return {
        epoch,
        sinceMs: epoch === seen.epoch ? ctx.clock.monotonicMs() - seen.sinceMs : 0,
        cause: causeOf(ctx),
      };
    },
    async takeOverIfDue() {
      const isUndecided = hasStatus(ctx, "frozen") && !hasStatus(ctx, "draining");
      if (!isUndecided || !permits(ctx, "takeBallot")) {
        waitingSinceMs = null;
        return;
      }
      const now = ctx.clock.monotonicMs();
      waitingSinceMs ??= now;
      const place = (currentLink(ctx)?.voters ?? []).indexOf(requireIdentity(ctx).self);
      if (now - waitingSinceMs < ctx.limits.frozenTakeoverMs + place * 1_000) return;
      waitingSinceMs = now;
      await finishFrozenEpoch(ctx);
    },
  };
}

/**
 * A replica that missed the freeze and has learned of the next epoch counts too: it is stuck in the
 * same way until it has drained.
 */
function endingEpoch(ctx: Context): Epoch | null {
  if (!permits(ctx, "execute") || reportedStatus(ctx) === "removed") return null;
  return hasStatus(ctx, "frozen") ? requireIdentity(ctx).epoch : null;
}

function causeOf(ctx: Context): string | null {
  const suspension = whyRefused(ctx, "vote");
  if (suspension !== null) return suspension;
  if (!hasStatus(ctx, "draining"))
    return hasStatus(ctx, "noQuorum") ? "too few voters can be reached to close it" : null;
  const oldest = ctx.unexecuted.oldest();
  if (oldest === null)
    return "the next epoch is decided, but not all instances of this one are committed here";
  return `instance ${instanceName(oldest.id)} must execute first${oldest.cause === null ? "" : `: ${oldest.cause}`}`;
}
