/** Counts tombstones, so that an operator can see what they cost. A scan for them also counts the keys. */
import type { TombstoneCount } from "../api.ts";
import type { Context } from "../core/context.ts";
import { isReceivingSnapshot } from "../core/identity-cache.ts";
import { scanTombstones } from "./scan.ts";

/** The Redis memory of one tombstone, excluding its name, which is stored twice. */
const RECORD_BYTES = 95;

/** The next scan starts after this multiple of the last one's duration, or after `countEveryMs` at the latest. */
const IDLE_FACTOR = 20;

export type TombstoneCounter = {
  /** As of the last count. Null until the first one has finished. */
  latest(): TombstoneCount | null;
  /** The keys that are not deleted, as of the last scan. Null if there was none. */
  keys(): number | null;
  countIfDue(): Promise<void>;
};

export function createTombstoneCounter(ctx: Context): TombstoneCounter {
  let latest: TombstoneCount | null = null;
  let keys: number | null = null;
  let dueMs: number | null = null;
  return {
    latest: () => latest,
    keys: () => keys,
    async countIfDue() {
      const startMs = ctx.clock.monotonicMs();
      if (dueMs === null) {
        // Skip the first round, since a starting process has more urgent work.
        dueMs = startMs;
        return;
      }
      if (startMs < dueMs || ctx.identity.replica === null || isReceivingSnapshot(ctx.identity.replica)) return;
      if (ctx.store.tombstones !== undefined) {
        latest = await ctx.store.tombstones.count();
        return;
      }
      let [count, bytes, scanned] = [0, 0, 0];
      const onPage = (page: readonly string[]) => {
        // The empty key is reserved for the members.
        scanned += page.filter((key) => key !== "").length;
      };
      for await (const tombstones of scanTombstones(ctx, ctx.limits.countSleepFactor, onPage)) {
        count += tombstones.length;
        for (const { key } of tombstones) bytes += RECORD_BYTES + 2 * key.length;
      }
      const endMs = ctx.clock.monotonicMs();
      latest = { count, bytes };
      keys = scanned - count;
      dueMs = endMs + Math.min(IDLE_FACTOR * (endMs - startMs), ctx.limits.countEveryMs);
    },
  };
}
