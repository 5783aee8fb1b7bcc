/**
 * Keeps a learner that lags or responds slowly from stalling the background comparison of the
 * other members (INTEGRITY 11b).
 */

import type { ReplicaId } from "../../protocol/types.ts";
import { type Context, newestVoters } from "../core/context.ts";
import type { Compared } from "./compare.ts";

export type SlowLearners = {
  /** Runs a comparison with those of the peers that have not delayed a recent one. */
  without<Result extends Compared>(
    peers: readonly ReplicaId[],
    compare: (peers: readonly ReplicaId[]) => Promise<Result>,
  ): Promise<Result>;
};

/** Longer than a round trip to any region, and shorter than the wait at a barrier. */
const DELAY_MS_MAX = 1_000;
/** A slow learner is left out for this many times the delay that it has caused. */
const BACKOFF_FACTOR = 10;

export function createSlowLearners(ctx: Context): SlowLearners {
  const dueMs = new Map<ReplicaId, number>();
  return {
    async without(peers, compare) {
      for (const [id, atMs] of dueMs) if (atMs <= ctx.clock.monotonicMs()) dueMs.delete(id);
      const compared = await compare(peers.filter((id) => !dueMs.has(id)));
      const { waitedMs } = compared;
      const votersMs = Math.max(0, ...newestVoters(ctx).map((id) => waitedMs.get(id) ?? 0));
      for (const [id, ms] of waitedMs)
        if (ms - votersMs > DELAY_MS_MAX)
          dueMs.set(id, ctx.clock.monotonicMs() + BACKOFF_FACTOR * (ms - votersMs));
      return compared;
    },
  };
}
