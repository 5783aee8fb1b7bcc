/** The background loops of a replica. Each repeats one small step, off the request path. */

import { linkOf } from "../protocol/chain.ts";
import type { Context } from "./core/context.ts";
import { loadIdentity } from "./core/identity.ts";
import { refreshProgress } from "./execution/progress.ts";
import { closeOldBuckets } from "./idempotency/buckets.ts";
import { loadMembers } from "./membership/members.ts";
import type { Parts } from "./parts.ts";
import { repairCorruption } from "./recovery/corruption.ts";
import { verifyStorage } from "./recovery/storage-check.ts";
import { catchUp } from "./sync/catch-up.ts";
import { moveNames } from "./sync/move-names.ts";

export function startLoops(parts: Parts, which: "all" | "sync"): readonly Promise<void>[] {
  const { ctx, leases } = parts;
  const { limits } = ctx;
  const both = [
    loop(ctx, limits.syncEveryMs, "sync", () => syncStep(parts)),
    loop(ctx, limits.leaseTimeMs, "pauses", async () => void ctx.pauses.tick()),
  ];
  if (which === "sync") return both;
  return [
    ...both,
    loop(ctx, limits.progressEveryMs, "progress", parts.advanceProgress),
    loop(ctx, limits.sweepEveryMs, "sweep", parts.recovery.sweep),
    loop(ctx, limits.catchUpEveryMs, "catch-up", () => catchUp(ctx, parts.fetcher)),
    loop(ctx, limits.frozenCheckMs, "frozen", parts.frozenEpoch.takeOverIfDue),
    loop(ctx, limits.bucketsEveryMs, "buckets", () => closeOldBuckets(ctx, parts)),
    loop(ctx, limits.purgeEveryMs, "forgetting", parts.purgeTombstones),
    loop(ctx, limits.purgeEveryMs, "deleted keys", parts.tombstoneCounter.countIfDue),
    loop(ctx, limits.pruneEveryMs, "prune", parts.prune),
    loop(ctx, limits.moveNamesEveryMs, "names", () => moveNames(ctx)),
    loop(ctx, limits.leaseTimeMs, "time of leases", async () => leases.expiryClock.tick()),
    loop(ctx, limits.leaseCheckMs, "leases", leases.expiry.runRound),
  ];
}

async function loop(ctx: Context, everyMs: number, name: string, step: () => Promise<void>): Promise<void> {
  while (!ctx.stop.signal.aborted) {
    try {
      await step();
    } catch (error) {
      ctx.fatal(error);
      if (!ctx.stop.signal.aborted) ctx.log.debug({ loop: name, error: String(error) }, "a background step failed; it is tried again");
    }
    await ctx.clock.sleep(sleepMs(ctx, everyMs), ctx.stop.signal);
  }
}

/**
 * Jitter keeps replicas that started together from acting in lockstep. The loops of one process all wake on the same ticks of its clock,
 * since each wake-up costs an idle process more than the step itself.
 */
function sleepMs({ clock, random, limits }: Context, everyMs: number): number {
  const nowMs = clock.monotonicMs();
  const tickMs = Math.min(everyMs, limits.loopTickMs);
  const dueMs = nowMs + everyMs * (0.9 + 0.2 * random.next());
  return Math.round(dueMs / tickMs) * tickMs - nowMs;
}

/** Reads identity, chain and members from the store, since another process of this replica may have changed them. */
export async function readStore({ ctx, frozenEpoch }: Parts): Promise<void> {
  await loadIdentity(ctx);
  frozenEpoch.update();
  if (ctx.identity.replica !== null) await loadMembers(ctx);
}

export async function syncStep(parts: Parts): Promise<void> {
  const { ctx } = parts;
  await readStore(parts);
  const { replica } = ctx.identity;
  // A datacenter that waits to join writes heartbeats too, so that a missing worker is noticed before it stalls the join.
  if (replica === null) return parts.heartbeats.beat();
  await refreshProgress(ctx);
  await parts.syncer.runRound();
  await verifyStorage(ctx);
  await repairCorruption(ctx);
  await parts.peerCounters.save();
  await parts.heartbeats.beat();
  await parts.resync.requestSnapshot();
  if (linkOf(ctx.identity.chain, replica.epoch + 1) !== null) void ctx.enterNewestEpoch();
}
