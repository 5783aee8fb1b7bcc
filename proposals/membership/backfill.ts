/**
 * Fetches the end of the log with a voter's snapshot (TRUNCATION 7). If the source is lost
 * afterwards, a lagging voter can neither recover these instances nor get them anywhere else.
 */
import { stepAcceptor } from "../../protocol/acceptor.ts";
import { frontierSlot, maxFrontier } from "../../protocol/frontier.ts";
import type { CommittedInstance } from "../../protocol/messages.ts";
import { heldByOthers } from "../../protocol/truncation.ts";
import type { Frontier, InstanceId, ReplicaId } from "../../protocol/types.ts";
import {
  applyWrites,
  type Context,
  newestVoters,
  requireIdentity,
  suspected,
} from "../core/context.ts";
import { undecided } from "../core/read-instances.ts";
import { touchedBy } from "../execution/touched.ts";
import { rangesOf } from "../sync/fetch.ts";
import { idsIn } from "../sync/log-gaps.ts";
import { fetchReports } from "../sync/reports.ts";
import { requestReply } from "./snapshot-requests.ts";
import { assertCurrentTransfer } from "./transfer-state.ts";

type Transfer = { readonly source: ReplicaId; readonly transferId: number };

export async function backfillLog(
  ctx: Context,
  transfer: Transfer,
  prefix: Frontier,
): Promise<void> {
  const { self } = requireIdentity(ctx);
  const voters = newestVoters(ctx);
  if (!voters.includes(self)) return;
  const [resync] = await ctx.store.read("resync", [""]);
  if (resync?.transfer == null) return;
  if (voters.some((id) => suspected(ctx, id))) await fetchReports(ctx, transfer.source);
  const others = await Promise.all(
    voters.filter((id) => id !== self).map((id) => executedBy(ctx, id, transfer.source, prefix)),
  );
  // What this replica has executed or truncated itself is either still here, or pruned for good.
  const skipped = maxFrontier([
    heldByOthers(prefix, others),
    resync.discarded.executed,
    resync.discarded.globalFloor,
  ]);
  const { pageEntriesMax, pruneGapMax } = ctx.limits;
  for (const [column, top] of prefix) {
    const bottom = frontierSlot(skipped, column);
    // Downwards, because only a run of slots without records shows where the source has truncated
    // its log.
    for (
      let to: number = top, found: number = top;
      to > bottom && found - to < pruneGapMax;
      to -= pageEntriesMax
    ) {
      const from = Math.max(bottom, to - pageEntriesMax) + 1;
      if (await fetchPage(ctx, transfer, idsIn(column, from, to))) found = from;
    }
  }
}

/**
 * A lower bound of what a voter has executed. This replica's own heartbeats from an unreachable one
 * are missing, or predate the outage.
 */
async function executedBy(
  ctx: Context,
  voter: ReplicaId,
  source: ReplicaId,
  prefix: Frontier,
): Promise<Frontier> {
  const { sync, reported } = ctx.health.getOrAdd(voter);
  if (!suspected(ctx, voter)) return sync?.executed ?? [];
  const known = maxFrontier([sync?.executed ?? [], reported.floor]);
  const to = frontierSlot(prefix, voter);
  if (to <= frontierSlot(known, voter)) return known;
  // An owner has executed the floor of its instance. The last few may be Nops, which have none.
  const ranges = [{ replica: voter, from: Math.max(1, to - ctx.limits.catchUpBatch + 1), to }];
  const { instances } = await requestReply(
    ctx,
    source,
    { kind: "downloadInstances", ranges },
    "instances",
  );
  return maxFrontier([known, ...instances.map(({ deps }) => deps.floor)]);
}

/** @returns whether any of the instances is here now */
async function fetchPage(
  ctx: Context,
  { source, transferId }: Transfer,
  ids: readonly InstanceId[],
): Promise<boolean> {
  let left = await undecided(ctx, ids);
  while (left.length > 0) {
    const { instances } = await requestReply(
      ctx,
      source,
      { kind: "downloadInstances", ranges: rangesOf(left) },
      "instances",
    );
    const last = left.indexOf(instances.at(-1)?.id as InstanceId);
    if (last === -1) break;
    await storeCommits(ctx, transferId, instances);
    left = left.slice(last + 1);
  }
  return left.length < ids.length;
}

/**
 * Stores the instances only as committed. No process may treat them as executed before the transfer
 * completes.
 */
export async function storeCommits(
  ctx: Context,
  transferId: number,
  instances: readonly CommittedInstance[],
): Promise<void> {
  for (let at = 0; at < instances.length; at += ctx.limits.catchUpBatch) {
    const batch = instances.slice(at, at + ctx.limits.catchUpBatch);
    await ctx.store.transact((tx) => {
      assertCurrentTransfer(tx, transferId);
      tx.need(() =>
        batch.flatMap(({ id, value }) =>
          touchedBy(id, value).filter(({ kind }) => kind === "instance" || kind === "index"),
        ),
      );
      for (const instance of batch)
        applyWrites(tx, stepAcceptor(tx, { kind: "commit", ...instance }, ctx.limits).writes);
    });
  }
}
