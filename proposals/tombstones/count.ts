/**
 * Counts tombstones, so that an operator can see what they cost. On Redis, it also counts the keys.
 */

import type { TombstoneCount } from "../api.ts";
import type { Context } from "../core/context.ts";
import { permits } from "../core/status.ts";
import { scanTombstones } from "./scan.ts";
import { redisTombstoneBytes } from "./size.ts";

/**
 * The next scan starts after this multiple of the last one's duration, or after `countEveryMs` at
 * the latest.
 */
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
      if (!permits(ctx, "execute")) return;
      const indexed = (await ctx.store.tombstones?.count()) ?? null;
      latest = indexed ?? latest;
      // PostgreSQL counts its keys with a query.
      if (startMs < dueMs || ctx.store.database === "PostgreSQL") return;
      if (indexed === null) [latest, keys] = await countAll(ctx);
      else keys = await countLiveKeys(ctx);
      const endMs = ctx.clock.monotonicMs();
      dueMs = endMs + Math.min(IDLE_FACTOR * (endMs - startMs), ctx.limits.countEveryMs);
    },
  };
}

async function countAll(ctx: Context): Promise<[tombstones: TombstoneCount, keys: number]> {
  let count = 0;
  let keyBytes = 0;
  let scanned = 0;
  const onPage = (page: readonly string[]) => {
    // The empty key is reserved for the members.
    scanned += page.filter((key) => key !== "").length;
  };
  for await (const tombstones of scanTombstones(ctx, ctx.limits.countSleepFactor, onPage)) {
    count += tombstones.length;
    for (const { key } of tombstones) keyBytes += key.length;
  }
  return [{ count, bytes: redisTombstoneBytes(count, keyBytes) }, scanned - count];
}

/** Needs a complete index of live keys, since it reads no record. */
async function countLiveKeys({ store, clock, stop, limits }: Context): Promise<number> {
  let count = 0;
  for (let after = ""; !stop.signal.aborted; ) {
    const startMs = clock.monotonicMs();
    const page = await store.recordIds("value", {
      after,
      limit: limits.pageEntriesMax,
      live: true,
    });
    count += page.length;
    if (page.length < limits.pageEntriesMax) break;
    after = page.at(-1) as string;
    await clock.sleep(limits.countSleepFactor * (clock.monotonicMs() - startMs), stop.signal);
  }
  return count;
}
