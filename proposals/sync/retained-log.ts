/**
 * Measures the log that is retained for lagging members (TRUNCATION 1). An instance is read once,
 * and only if the global floor has not passed it in time, so a healthy cluster reads none.
 */
import { footprints } from "../../protocol/conflict.ts";
import { frontierSlot } from "../../protocol/frontier.ts";
import { slotOf } from "../../protocol/ids.ts";
import { outcomeBytes } from "../../protocol/results.ts";
import type { Frontier, InstanceRecord, ReplicaId } from "../../protocol/types.ts";
import { instanceWeight } from "../../protocol/wire/weight.ts";
import type { Context } from "../core/context.ts";
import { readInstances } from "../core/read-instances.ts";
import { createGapReader, type Gaps, gapAt, idsIn } from "./log-gaps.ts";

/**
 * What a store needs for an instance, and for each of its entries in the conflict index, besides
 * their contents.
 */
const OVERHEAD_BYTES = { instance: 160, footprint: 80 };
/**
 * The sizes are kept for about this many segments of the log, which bounds both the memory and the
 * error.
 */
const SEGMENTS = 1_024;

export type RetainedLog = {
  bytes(): number;
  /** The log that became retained within `keepDecidedMs`, including what was truncated since. */
  recentBytes(): number;
  measure(): Promise<void>;
};

/** The instances after the previous segment, up to the slot `upTo`. */
type Segment = { upTo: number; bytes: number };

export function createRetainedLog(ctx: Context): RetainedLog {
  const columns = new Map<ReplicaId, Segment[]>();
  const prefixes: { readonly atMs: number; readonly executed: Frontier }[] = [];
  let recent: { readonly atMs: number; readonly bytes: number }[] = [];
  const readGaps = createGapReader(ctx);
  const retained = (column: ReplicaId): Segment[] => {
    const floor = frontierSlot(ctx.progress.globalFloor, column);
    return (columns.get(column) ?? []).filter(({ upTo }) => upTo > floor);
  };
  const bytes = (): number =>
    [...columns.keys()].flatMap(retained).reduce((sum, segment) => sum + segment.bytes, 0);
  return {
    bytes,
    recentBytes: () => recent.reduce((sum, added) => sum + added.bytes, 0),
    async measure() {
      const nowMs = ctx.clock.monotonicMs();
      prefixes.push({ atMs: nowMs, executed: ctx.progress.executed });
      const overdue = prefixes
        .splice(0, prefixes.findLastIndex(({ atMs }) => nowMs - atMs >= ctx.limits.logLagMs) + 1)
        .at(-1);
      recent = recent.filter(({ atMs }) => nowMs - atMs < ctx.limits.keepDecidedMs);
      const segmentBytes = bytes() / SEGMENTS;
      for (const [column, top] of overdue?.executed ?? []) {
        const segments = retained(column);
        columns.set(column, segments);
        const after = segments.at(-1)?.upTo ?? frontierSlot(ctx.progress.globalFloor, column);
        if (after >= top) continue;
        recent.push({
          atMs: nowMs,
          bytes: await extend(ctx, segments, {
            column,
            after,
            top,
            segmentBytes,
            gaps: await readGaps(),
          }),
        });
      }
    },
  };
}

type Scan = {
  readonly column: ReplicaId;
  readonly after: number;
  readonly top: number;
  readonly segmentBytes: number;
  readonly gaps: Gaps;
};

/** @returns the bytes that were added */
async function extend(
  ctx: Context,
  segments: Segment[],
  { column, after, top, segmentBytes, gaps }: Scan,
): Promise<number> {
  let added = 0;
  const from = Math.min(top, (gapAt(gaps, column, after + 1)?.to ?? after) + 1);
  for await (const [id, record] of readInstances(
    ctx,
    idsIn(column, from, Math.min(top, from + ctx.limits.logScanMax)),
  )) {
    if (ctx.stop.signal.aborted) break;
    const last = segments.at(-1);
    const bytes = storedBytes(record);
    if (last === undefined || last.bytes > segmentBytes) segments.push({ upTo: slotOf(id), bytes });
    else {
      last.upTo = slotOf(id);
      last.bytes = last.bytes + bytes;
    }
    added += bytes;
  }
  return added;
}

/** An estimate of the space that an instance takes in the store. */
export function storedBytes(record: InstanceRecord | null): number {
  if (record === null) return 0;
  const value = record.initPayload ?? record.value ?? "nop";
  let bytes = OVERHEAD_BYTES.instance + instanceWeight(value, record.deps);
  for (const outcome of record.outcomes ?? []) bytes += outcomeBytes(outcome);
  if (value !== "nop")
    for (const { length } of footprints(value).keys()) bytes += OVERHEAD_BYTES.footprint + length;
  return bytes;
}
