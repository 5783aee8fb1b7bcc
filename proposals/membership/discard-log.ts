/**
 * Makes room for the snapshot of a member that was left behind, by deleting the log that it no
 * longer needs (TRUNCATION 6a).
 */
import { unregister } from "../../protocol/conflict-index.ts";
import { covers, minFrontier } from "../../protocol/frontier.ts";
import { instanceName } from "../../protocol/ids.ts";
import { truncateDiscarded } from "../../protocol/truncation.ts";
import type { Frontier, InstanceId, InstanceRecord, ReplicaId } from "../../protocol/types.ts";
import { allOpen, applyStep, applyWrites, type Context } from "../core/context.ts";
import { gapAt, idsIn } from "../sync/log-gaps.ts";
import { dropIdleIndexes, footprintsOf, lowestKept } from "../sync/prune.ts";
import { fetchReports } from "../sync/reports.ts";
import { assertCurrentTransfer } from "./transfer-state.ts";

/** `epoch` is that of the discarded data. */
type Discard = { readonly transferId: number; readonly epoch: number; readonly floor: Frontier };

export async function discardLog(
  ctx: Context,
  source: ReplicaId,
  transferId: number,
): Promise<void> {
  const [[ends], [resync]] = await Promise.all([
    ctx.store.read("ends", [""]),
    ctx.store.read("resync", [""]),
  ]);
  if (ends?.resyncCause == null || resync?.transfer == null) return;
  const { epoch } = ends.resyncCause;
  await fetchReports(ctx, source);
  const { executed, globalFloor: floor } = await ctx.store.transact((tx) => {
    assertCurrentTransfer(tx, transferId);
    const epochOf = (peer: ReplicaId): number => ctx.health.get(peer)?.reported.epoch ?? 0;
    return applyStep(tx, truncateDiscarded(tx, epoch, epochOf));
  });
  const discard: Discard = { transferId, epoch, floor };
  // In slot order, so that the next transfer finds the rest after a crash.
  for (const [column, top] of minFrontier([executed, floor])) {
    for (let from = (await lowestKept(ctx, column, top, resync.gaps)) + 1; from <= top; ) {
      const gap = gapAt(resync.gaps, column, from);
      const to = Math.min(top, gap?.to ?? from + ctx.limits.catchUpBatch - 1);
      if (gap === undefined) await dropPage(ctx, discard, idsIn(column, from, to));
      from = to + 1;
    }
  }
  // The backfill does not fetch what this replica had executed.
  const open = (await allOpen(ctx)).filter((id) => covers(floor, id) || !covers(executed, id));
  for (let at = 0; at < open.length; at += ctx.limits.catchUpBatch)
    await dropPage(ctx, discard, open.slice(at, at + ctx.limits.catchUpBatch));
}

/** Deletes those of the instances that are below the floor, or Commits of a later epoch. */
async function dropPage(
  ctx: Context,
  { transferId, epoch, floor }: Discard,
  ids: readonly InstanceId[],
): Promise<void> {
  const records = (await ctx.store.read("instance", ids.map(instanceName))).flatMap(
    (record): InstanceRecord[] => (record ? [record] : []),
  );
  const truncated = records.filter(({ id }) => covers(floor, id));
  const later = records.filter(
    (record) => !covers(floor, record.id) && record.phase === "committed" && record.epoch > epoch,
  );
  if (truncated.length + later.length === 0) return;
  // Indexes go first, because they are found by the records. The stored floor only grows, so that
  // needs no fence.
  await dropIdleIndexes(ctx, footprintsOf(truncated), floor);
  const laterIds = new Set(later.map(({ id }) => id));
  const footprints = footprintsOf(later);
  await ctx.store.transact((tx) => {
    assertCurrentTransfer(tx, transferId);
    tx.need(() => footprints.map((id) => ({ kind: "index", id })));
    for (const footprint of footprints) applyWrites(tx, unregister(tx, footprint, laterIds, floor));
    for (const { id } of [...truncated, ...later])
      tx.put({ kind: "instance", id: instanceName(id), record: null });
  });
  await dropIdleIndexes(ctx, footprints, floor);
}
