/**
 * Summarizes ranges of keys from cached blocks, which the change stream invalidates (spec/CONSUL.md
 * step 6a).
 */

import { parsePosition } from "../../proposals/core/position.ts";
import { singleFlight } from "../../proposals/core/single-flight.ts";
import { createSemaphore } from "../../proposals/semaphore.ts";
import { streamName } from "../changes/search.ts";
import type { AppDeps } from "../http/app-deps.ts";
import { type Block, type Blocks, createBlocks, type Summarized } from "./blocks.ts";
import { minOf } from "./ranges.ts";
import { BLOCK_RECORDS, type PrefixRange, readBlocks, scanNames } from "./scan.ts";
import { addSummaries, EMPTY_SUMMARY } from "./summary.ts";

/** Enough for about ten million records. */
const CACHE_BYTES_MAX = 32 * 1024 * 1024;
/**
 * Smaller ranges bypass the cache. Vault lists a prefix for each token, and those would fill it
 * with empty blocks.
 */
const UNCACHED_RECORDS_MAX = 32;
/** The names that one step scans. The first is for one invalidated block, which may have grown. */
const STEP_NAMES = { first: 1.5 * BLOCK_RECORDS, later: 8 * BLOCK_RECORDS };
/**
 * The cache also follows the stream between reads, so that no read pays for all the writes since
 * the last one.
 */
const FOLLOW_EVERY_MS = 1_000;
/** An unused cache is dropped after this time, which ends that work. */
const IDLE_MS = 3_600_000;

type Dependencies = Pick<AppDeps, "store" | "clock" | "limits" | "replica" | "log">;

export type SummaryCache = {
  /**
   * Includes every write that was executed here before the call. A scan stops short after `endMs`,
   * but always makes progress.
   */
  summarize(range: PrefixRange, endMs: number): Promise<Summarized>;
  close(): void;
};

export function createSummaryCache(
  deps: Dependencies,
  bytesMax: number = CACHE_BYTES_MAX,
): SummaryCache {
  const { store, clock, limits, log } = deps;
  const blocks = createBlocks(bytesMax);
  /**
   * Scans and invalidations take turns. Otherwise a block could be inserted after the change that
   * invalidates it.
   */
  const mutex = createSemaphore(1);
  const exclusively = <T>(work: () => Promise<T>): Promise<T> =>
    mutex.acquire(1).then((release) => work().finally(release));
  const invalidate = createInvalidator(deps, blocks);
  const catchUp = singleFlight(() => exclusively(invalidate));
  let usedMs = 0;
  let cancelTimer: (() => void) | null = null;
  let isClosed = false;

  function scheduleCatchUp(): void {
    if (isClosed || blocks.isEmpty()) return;
    cancelTimer ??= clock.after(FOLLOW_EVERY_MS, async () => {
      if (clock.monotonicMs() - usedMs > IDLE_MS) blocks.clear();
      await catchUp().catch((error) => {
        blocks.clear();
        log.debug(
          { error: String(error) },
          "the change stream could not be read, so the cached summaries were dropped",
        );
      });
      cancelTimer = null;
      scheduleCatchUp();
    });
  }

  async function scan(range: PrefixRange, limit: number): Promise<Summarized> {
    // Another request may have scanned it while this one waited for its turn.
    if (blocks.hasStartOf(range)) return blocks.sum(range);
    const scans = store.scans ?? store;
    const names = await scanNames(
      scans,
      { ...range, before: minOf(range.before, blocks.boundaryAfter(range.from)) },
      limit,
    );
    const scanned = await readBlocks(scans, names, limits);
    blocks.insert(scanned);
    scheduleCatchUp();
    return totalOf(scanned);
  }

  return {
    async summarize(range, endMs) {
      if (!blocks.hasStartOf(range)) {
        const names = await scanNames(store, range, UNCACHED_RECORDS_MAX);
        if (names.before === range.before) return totalOf(await readBlocks(store, names, limits));
      }
      usedMs = clock.monotonicMs();
      await catchUp();
      let summary = EMPTY_SUMMARY;
      let from = range.from;
      let limit = STEP_NAMES.first;
      while (from < range.before) {
        const rest = { ...range, from };
        const isCached = blocks.hasStartOf(rest);
        if (!isCached && from !== range.from && clock.monotonicMs() >= endMs) break;
        const part = isCached ? blocks.sum(rest) : await exclusively(() => scan(rest, limit));
        summary = addSummaries(summary, part.summary);
        from = part.before;
        limit = isCached ? STEP_NAMES.first : STEP_NAMES.later;
      }
      return { summary, before: from };
    },
    close() {
      isClosed = true;
      cancelTimer?.();
    },
  };
}

function totalOf(blocks: readonly Block[]): Summarized {
  return {
    summary: blocks.reduce(addSummaries, EMPTY_SUMMARY),
    before: (blocks.at(-1) as Block).before,
  };
}

/** @returns a function that drops the blocks that have changed since its last call */
function createInvalidator(deps: Dependencies, blocks: Blocks): () => Promise<void> {
  const { store, limits } = deps;
  let position = "0-0";
  let storage: string | null = null;

  /** @returns false if it is not known which blocks have changed */
  async function readChangesUpTo(last: number): Promise<boolean> {
    const backlog = last - parsePosition(position);
    // A longer backlog costs more than a new scan.
    if (backlog < 0 || backlog > blocks.records()) return false;
    while (parsePosition(position) < last) {
      const page = await (store.scans ?? store).changes(
        position,
        limits.pageEntriesMax,
        limits.pageBytesMax,
      );
      if (page === null || page.changes.length === 0) return false;
      for (const entry of page.changes) {
        for (const { kind, id } of entry.change.writes) if (kind === "value") blocks.invalidate(id);
        position = entry.position;
      }
    }
    return true;
  }

  return async () => {
    // The database of another session may have been rolled back, and have reused positions.
    const current = `${streamName(deps)} ${store.session()}`;
    const last = await store.lastChange();
    if (current === storage && (await readChangesUpTo(parsePosition(last)))) return;
    blocks.clear();
    position = last;
    storage = current;
  };
}
