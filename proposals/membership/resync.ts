/**
 * Resync: discards this replica's data and transfers a new snapshot. It is needed when a learner's
 * digest differs from that of the old voters (RECONFIGURE 10b), or when this replica lagged
 * while epochs ended and no peer retains the instances that it lacks (RECONFIGURE 10c).
 */

import { isVoter, linkOf, progressOf, RECEIVING_SNAPSHOT } from "../../protocol/chain.ts";
import { canActivate } from "../../protocol/cluster.ts";
import { RESYNC_PREFIX } from "../../protocol/epoch-end.ts";
import { boundsLog } from "../../protocol/truncation.ts";
import type { EndsRecord, Epoch, ReplicaId } from "../../protocol/types.ts";
import { type Context, membersOf, newestVoters, requireIdentity } from "../core/context.ts";
import { loadIdentity } from "../core/identity.ts";
import { about } from "../core/log-subject.ts";
import { hasStatus } from "../core/status.ts";
import { checkCount } from "../integrity/inspect.ts";
import type { Transaction } from "../ports.ts";
import { reportStatus } from "./report-status.ts";
import { allocateTransferId } from "./transfer-state.ts";

/** Each method is documented at the function that implements it. */
export type Resync = {
  discardDiverged(differing: Differing): Promise<void>;
  discardLeftBehind(epoch: Epoch, from: readonly ReplicaId[]): Promise<void>;
  requestSnapshot(): Promise<void>;
  report(discarded: Discarded): void;
  /**
   * Tells a resync from the first snapshot of a new member. Another process's discard shows after
   * the next heartbeat.
   */
  isRunning(): boolean;
};

type Discarded = NonNullable<EndsRecord["resyncCause"]>;

/** When this process last requested a resync. */
type Requested = { atMs: number | null };

export function createResync(ctx: Context): Resync {
  const requested: Requested = { atMs: null };
  return {
    discardDiverged: (differing) => discardDiverged(ctx, requested, differing),
    discardLeftBehind: (epoch, from) => discardLeftBehind(ctx, requested, epoch, from),
    requestSnapshot: () => requestSnapshot(ctx, requested),
    report: (discarded) => report(ctx, discarded),
    isRunning: () => requested.atMs !== null && hasStatus(ctx, "receivingSnapshot"),
  };
}

/**
 * A snapshot taken in epoch `snapshotEpoch` that differs from what the replicas `from` held at the
 * end of `epoch`.
 */
type Differing = {
  readonly epoch: Epoch;
  readonly snapshotEpoch: Epoch | 0;
  readonly from: readonly ReplicaId[];
};

/**
 * Discards a snapshot whose digest differs from that of the old voters. Only for a replica that
 * does not vote in its epoch: the data of a voter may be as right as that of the others
 * (RECONFIGURE 10b).
 */
async function discardDiverged(
  ctx: Context,
  requested: Requested,
  differing: Differing,
): Promise<void> {
  const { epoch, from } = differing;
  if (
    isVoter(ctx.identity.chain, epoch, requireIdentity(ctx).self) ||
    !(await discardData(ctx, requested, differing))
  )
    return;
  about(ctx.log, { epoch }).error(
    { from },
    `at the end of epoch ${epoch} the data of this datacenter (${requireIdentity(ctx).self}) differed from that of datacenter ${from.join(", ")}. It discards its data and resyncs before it votes. If this recurs, check its ${ctx.store.database} and its disk, and replace it`,
  );
  await requestSnapshot(ctx, requested);
}

/**
 * Discards the data of a member that was left behind. This is safe also for a voter: its epoch is
 * over, and a peer takes part in a later one, so all of K is decided. The promises of this replica
 * stay in the records of its instances (RECONFIGURE 10c).
 *
 * @param from the replicas that take part in a later epoch
 */
async function discardLeftBehind(
  ctx: Context,
  requested: Requested,
  epoch: Epoch,
  from: readonly ReplicaId[],
): Promise<void> {
  const [ends] = await ctx.store.read("ends", [""]);
  const runsInServer = boundsLog(ctx.identity.chain.at(-1));
  // Throws if Temporal is unreachable. In older formats a resync needs it, and this replica would
  // serve nothing without its data.
  if (!runsInServer) await ctx.workflows.abortLearning({ learnId: "" });
  const isNeeded = (tx: Transaction) =>
    canActivate(tx, tx.get("chain", "")?.links ?? []).kind === "missing";
  if (
    !(await discardData(
      ctx,
      requested,
      { epoch, snapshotEpoch: ends?.snapshotEpoch ?? 0, from, runsInServer },
      isNeeded,
    ))
  )
    return;
  about(ctx.log, { epoch }).warn(
    { from },
    `this datacenter (${requireIdentity(ctx).self}) had not caught up when epoch ${epoch} ended, and no reachable datacenter still has the instances that it lacks: it resyncs from a snapshot`,
  );
  await requestSnapshot(ctx, requested);
}

/**
 * Puts this replica back into epoch 0 (`isReceivingSnapshot`), where it executes nothing and serves
 * none of its data.
 */
async function discardData(
  ctx: Context,
  requested: Requested,
  {
    epoch,
    snapshotEpoch,
    from,
    runsInServer = false,
  }: Differing & { readonly runsInServer?: boolean },
  isNeeded: (tx: Transaction) => boolean = () => true,
): Promise<boolean> {
  await checkCount(ctx);
  const isDiscarded = await ctx.store.transact((tx) => {
    const replica = tx.get("replica", "");
    const links = tx.get("chain", "")?.links ?? [];
    if (replica === null || replica.epoch !== epoch || linkOf(links, epoch + 1) === null)
      return false;
    // The index and the digest of such a store cannot be cleared, so it must rejoin (INTEGRITY 5).
    if (hasStatus(ctx, "recordsLost")) return false;
    // Another process has already done this, and the new snapshot is complete.
    if ((tx.get("ends", "")?.snapshotEpoch ?? 0) !== snapshotEpoch || !isNeeded(tx)) return false;
    allocateTransferId(tx);
    if (boundsLog(links.at(-1))) {
      const discarded = progressOf(tx);
      const transfer = runsInServer ? ({ driver: "", source: 0, cursor: "" } as const) : null;
      tx.put({
        kind: "resync",
        id: "",
        record: { transfer, discarded, gaps: tx.get("resync", "")?.gaps ?? [] },
      });
    }
    tx.put({
      kind: "replica",
      id: "",
      record: { ...replica, epoch: RECEIVING_SNAPSHOT, reported: null },
    });
    tx.put({ kind: "progress", id: "", record: null });
    tx.put({
      kind: "ends",
      id: "",
      record: {
        snapshotEpoch: 0,
        resyncCause: { epoch, from: [...from].sort((a, b) => a - b) },
        ends: [],
      },
    });
    return true;
  });
  await loadIdentity(ctx);
  if (isDiscarded) requested.atMs = null;
  return isDiscarded;
}

/**
 * Starts the resync in this replica's workflow, unless a server runs it. Repeated periodically
 * until the transfer completes.
 */
async function requestSnapshot(ctx: Context, requested: Requested): Promise<void> {
  if (!hasStatus(ctx, "receivingSnapshot")) return;
  const [ends] = await ctx.store.read("ends", [""]);
  const resyncCause = ends?.resyncCause ?? null;
  // The store may have been emptied since an earlier resync.
  if (resyncCause === null) requested.atMs = null;
  const now = ctx.clock.monotonicMs();
  if (
    resyncCause === null ||
    (requested.atMs !== null && now - requested.atMs < ctx.limits.resyncEveryMs)
  )
    return;
  requested.atMs = now;
  const [resync] = await ctx.store.read("resync", [""]);
  if (resync?.transfer == null)
    await ctx.workflows.beginLearning({
      learnId: learnIdOf(resyncCause),
      sources: sourcesOf(ctx, resyncCause.from),
    });
  report(ctx, resyncCause);
}

/**
 * The id is stable when more voters become sources, since it is the same transfer. The coordinator
 * recognises a resync by the prefix.
 */
function learnIdOf({ epoch, from }: Discarded): string {
  return `${RESYNC_PREFIX}: since the end of epoch ${epoch}, from ${from.join(" or ")}`;
}

/**
 * Reports this replica's status to the coordinator, which only displays it. So a failure is
 * harmless.
 */
function report(ctx: Context, discarded: Discarded): void {
  reportStatus(ctx, learnIdOf(discarded)).catch((error) =>
    ctx.logFailure("the coordinator could not be notified of the resync", error),
  );
}

/**
 * The replicas whose data was correct, followed by the current voters in case those are lost by
 * now.
 */
function sourcesOf(ctx: Context, from: readonly ReplicaId[]): readonly ReplicaId[] {
  const removed = membersOf(ctx)?.removed ?? [];
  const { self } = requireIdentity(ctx);
  const voters = newestVoters(ctx).filter((id) => id !== self);
  return [...new Set([...from.filter((id) => !removed.includes(id)), ...voters])];
}
