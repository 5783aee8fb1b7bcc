/**
 * A replica's part in a change of voters. As a voter it handles the requests to freeze and to close
 * an epoch. Once an epoch is closed, each replica drains it and activates the next one
 * (RECONFIGURE 4 to 12).
 */

import { Contradiction } from "../../protocol/assert.ts";
import { isVoter, linkOf } from "../../protocol/chain.ts";
import {
  type ActivateReply,
  activate,
  canActivate,
  closeAccept,
  closePrepare,
  fixReport,
  freeze,
  settleOutside,
} from "../../protocol/cluster.ts";
import { NO_DEPS } from "../../protocol/deps.ts";
import { digestText, standsAtEnd, withEnd } from "../../protocol/epoch-end.ts";
import { chainOutcomeOf, isOf } from "../../protocol/epoch-fence.ts";
import { maxFrontier } from "../../protocol/frontier.ts";
import { instanceName, ownerOf, slotOf } from "../../protocol/ids.ts";
import type { PeerReply, PeerRequestOf } from "../../protocol/messages.ts";
import { boundary, inSettled, makeSettled } from "../../protocol/settled.ts";
import type { Epoch, InstanceId, ReplicaId, ReplicaState } from "../../protocol/types.ts";
import { allOpen, applyStep, applyWrites, type Context, clusterFormat } from "../core/context.ts";
import { stopOrLog } from "../core/failures.ts";
import { loadIdentity } from "../core/identity.ts";
import { about } from "../core/log-subject.ts";
import { readInstances } from "../core/read-instances.ts";
import { hasStatus, permits } from "../core/status.ts";
import { commitEverywhere } from "../execution/commit-everywhere.ts";
import { execute, executeBlockedOn } from "../execution/execute.ts";
import { refreshProgress } from "../execution/progress.ts";
import type { Transaction } from "../ports.ts";
import { holesBelow } from "../recovery/sweep.ts";
import { type Fetcher, isCommittedHere } from "../sync/fetch.ts";
import type { DrainStep } from "./drain.ts";
import { compareWithVoters, type EndDigestCall, requestEndDigests } from "./epoch-ends.ts";
import type { Resync } from "./resync.ts";
import { peersAhead } from "./resync-sources.ts";

/** How long a drain pauses while corrupt or lost records keep it from storing instances. */
const DAMAGED_RETRY_MS = 8_000;

/**
 * Freezes the epoch here, then fixes this voter's report (Rep in the spec): every instance with a
 * record here. Both are durable before the reply is sent.
 */
export async function handleFreeze(ctx: Context, epoch: Epoch): Promise<PeerReply> {
  const { length } = await allOpen(ctx);
  if (length > ctx.limits.openWhenFrozenMax)
    return {
      kind: "refused",
      code: "notReady",
      message: `this replica has not executed ${length} instances yet: it freezes the epoch once it has caught up`,
    };
  const first = await ctx.store.transact((tx) => applyStep(tx, freeze(tx, epoch)));
  if (first.kind === "already") return { kind: "freezeOk", reported: first.reported };
  if (first.kind !== "frozen") return first;
  await loadIdentity(ctx);
  // The list is read before the prefix: an instance that is executed in between is in at least one
  // of the two.
  const open = await allOpen(ctx);
  const [progress] = await ctx.store.read("progress", [""]);
  const reported = makeSettled(progress?.executed ?? [], open);
  const fixed = await ctx.store.transact((tx) => applyStep(tx, fixReport(tx, { epoch, reported })));
  about(ctx.log, { epoch }).info({ listed: reported.listed.length }, "frozen");
  return { kind: "freezeOk", reported: fixed.reported };
}

export async function handleClose(
  ctx: Context,
  request: PeerRequestOf<"closePrepare"> | PeerRequestOf<"closeAccept">,
): Promise<PeerReply> {
  return ctx.store.transact((tx) =>
    request.kind === "closePrepare"
      ? applyStep<PeerReply>(tx, closePrepare(tx, request))
      : applyStep(tx, closeAccept(tx, request)),
  );
}

type Dependencies = {
  readonly drainStep: DrainStep;
  readonly fetcher: Pick<Fetcher, "isGone">;
  readonly resync: Resync;
};

/**
 * Returns `enterNewestEpoch`, which advances this replica to the newest known epoch, one epoch at a
 * time. K is the set of instances that a closed epoch settled: all its other instances become Nops.
 * The replica drains an epoch by fetching or recovering the instances of K that it lacks and
 * executing them, and then activates the next one. Concurrent calls share one run.
 */
export function createEpochEntry(ctx: Context, parts: Dependencies): () => Promise<void> {
  let running: Promise<void> | null = null;
  return () => {
    running ??= enterEpochs(ctx, parts)
      .catch((error) => {
        ctx.stopIfInvariantViolated(error);
        ctx.log.warn(
          { error: String(error) },
          "this replica could not enter the newest epoch yet; it will retry",
        );
      })
      .finally(() => {
        running = null;
      });
    return running;
  };
}

async function enterEpochs(ctx: Context, parts: Dependencies): Promise<void> {
  // Nothing can be written to unverified storage. The sync step that verifies it calls this again.
  for (let isMoving = true; isMoving && permits(ctx, "writeStore") && !ctx.stop.signal.aborted; ) {
    await loadIdentity(ctx);
    const { replica, chain } = ctx.identity;
    const [progress] = await ctx.store.read("progress", [""]);
    // Without a progress record, this replica is a learner whose snapshot transfer is incomplete.
    if (
      replica === null ||
      progress === null ||
      progress === undefined ||
      linkOf(chain, replica.epoch + 1) === null
    )
      return;
    isMoving = await enterNextEpoch(ctx, parts, replica);
  }
}

/**
 * Drains the closed epoch and then activates the next one, so that all of K is executed before any
 * later instance (RECONFIGURE 9 to 12). False if this replica cannot enter the next epoch now.
 */
async function enterNextEpoch(
  ctx: Context,
  parts: Dependencies,
  { epoch, self }: ReplicaState,
): Promise<boolean> {
  const sinceMs = ctx.clock.monotonicMs();
  const [ends] = await ctx.store.read("ends", [""]);
  const isAtEnd = standsAtEnd(ends ?? null, epoch);
  // A replica that did not vote in this epoch first compares its data with those that did.
  const digestCall =
    isAtEnd && !isVoter(ctx.identity.chain, epoch, self) ? requestEndDigests(ctx, epoch) : null;
  try {
    if (!(await drain(ctx, parts, epoch))) return !ctx.stop.signal.aborted;
    // From here on nothing is executed until the next epoch is activated, by this process or
    // another one.
    const digest = digestText(await ctx.store.digest());
    const snapshotEpoch = ends?.snapshotEpoch ?? 0;
    if (
      digestCall !== null &&
      !(await mayEnter(ctx, parts, { epoch, snapshotEpoch, digest, digestCall }))
    )
      return false;
    ctx.failpoint?.("after drain");
    const reply = await ctx.store.transact((tx): ActivateReply => {
      if (!isStillIn(tx, epoch)) return { kind: "notReady", ids: [] };
      const activated = applyStep(tx, activate(tx));
      if (isAtEnd && activated.kind === "activated")
        tx.put({ kind: "ends", id: "", record: withEnd(tx.get("ends", ""), epoch, digest) });
      return activated;
    });
    await loadIdentity(ctx);
    await refreshProgress(ctx);
    if (reply.kind !== "activated") return true;
    ctx.failpoint?.("after activate");
    about(ctx.log, { epoch: reply.epoch }).info(
      { drainedMs: Math.round(ctx.clock.monotonicMs() - sinceMs), format: clusterFormat(ctx) },
      "activated",
    );
    if (isAtEnd)
      void compareWithVoters(ctx, epoch, digest).catch(
        stopOrLog(ctx, "the digest of the epoch could not be compared with those of the voters"),
      );
    return true;
  } finally {
    digestCall?.stop();
  }
}

/**
 * False if another process of this replica has entered the next epoch meanwhile, or has discarded
 * the data.
 */
function isStillIn(tx: Transaction, epoch: Epoch): boolean {
  return tx.get("replica", "")?.epoch === epoch && tx.get("progress", "") !== null;
}

/**
 * Resolves once all of K is executed here. False: another process has entered the next epoch, or
 * this one stops (RECONFIGURE 9 to 11).
 */
async function drain(ctx: Context, parts: Dependencies, epoch: Epoch): Promise<boolean> {
  const isStalled = createStallTimer(ctx);
  const isDamaged = (): boolean => hasStatus(ctx, "corrupt") || hasStatus(ctx, "recordsLost");
  while (!ctx.stop.signal.aborted) {
    ctx.failpoint?.("before drain");
    await commitNopsOutsideK(ctx);
    const state = await ctx.store.transact((tx) =>
      isStillIn(tx, epoch) ? canActivate(tx, ctx.identity.chain) : null,
    );
    if (state === null) return false;
    if (state.kind === "ready") return true;
    const ahead = peersAhead(ctx, epoch);
    // `state.ids` has only the first missing instances. So a new change shows progress, too.
    const left =
      ahead.length === 0
        ? null
        : `${state.ids[0]} ${state.ids.length} ${await ctx.store.lastChange()}`;
    const isLeftBehind = isStalled(left) && parts.fetcher.isGone(epoch, state.ids);
    // Corrupt and lost records cannot even be deleted. This replica then stays in its epoch, and
    // its report says what to do.
    if (isLeftBehind && !isDamaged()) await parts.resync.discardLeftBehind(epoch, ahead);
    else await parts.drainStep(state.ids);
    // Fetched instances cannot be stored while records are corrupt. Back off, since a retry would
    // fetch them all again.
    const untilMs = ctx.clock.monotonicMs() + DAMAGED_RETRY_MS;
    while (
      (isLeftBehind ? isDamaged() : hasStatus(ctx, "corrupt")) &&
      ctx.clock.monotonicMs() < untilMs &&
      !ctx.stop.signal.aborted
    )
      await ctx.clock.sleep(ctx.limits.drainEveryMs, ctx.stop.signal);
    await loadIdentity(ctx);
  }
  return false;
}

/**
 * Times a drain that makes no progress (RECONFIGURE 10c). `left` describes what it lacks, and is
 * null while no source is reachable. That only pauses the timer, or a flapping link would prevent
 * the resync for ever.
 */
function createStallTimer({ clock, limits }: Context): (left: string | null) => boolean {
  let missing = "";
  let stalledMs = 0;
  let checkedMs: number | null = null;
  return (left) => {
    if (left === null) {
      // When a partition heals, the peer that still has the instances may not be the first to
      // respond.
      stalledMs = Math.max(0, Math.min(stalledMs, limits.leftBehindMs - limits.suspectMs));
      checkedMs = null;
      return false;
    }
    const nowMs = clock.monotonicMs();
    stalledMs = left === missing ? stalledMs + nowMs - (checkedMs ?? nowMs) : 0;
    missing = left;
    checkedMs = nowMs;
    return stalledMs >= limits.leftBehindMs;
  };
}

type Comparison = {
  readonly epoch: Epoch;
  readonly snapshotEpoch: Epoch | 0;
  readonly digest: string;
  readonly digestCall: EndDigestCall;
};

/**
 * A learner may enter the next epoch only if its digest does not differ from that of the epoch's
 * voters (RECONFIGURE 10a and 10b).
 */
async function mayEnter(
  ctx: Context,
  parts: Dependencies,
  { epoch, snapshotEpoch, digest, digestCall }: Comparison,
): Promise<boolean> {
  const comparison = await digestCall.compareWith(digest);
  if (ctx.stop.signal.aborted) return false;
  ctx.meter.count("epoxy_digests_compared_total", { with: "old voters", outcome: comparison.kind });
  if (comparison.kind === "differs") {
    await parts.resync.discardDiverged({ epoch, snapshotEpoch, from: comparison.from });
    return false;
  }
  if (comparison.kind === "unknown")
    about(ctx.log, { epoch }).warn(
      {},
      "no voter of the last epoch could say what it held at the end: the data of this replica was not compared",
    );
  return true;
}

/**
 * Commits a Nop for each instance that is not in K of its epoch, which unblocks the clients and
 * instances that wait for it. Nops in this replica's own slots are also broadcast, since the other
 * members may have no record of them (RECONFIGURE 9).
 */
async function commitNopsOutsideK(ctx: Context): Promise<void> {
  const ids = await outsideK(ctx);
  const options = { priority: () => "essential" as const };
  for (let at = 0; at < ids.length; at += ctx.limits.catchUpBatch) {
    const page = ids.slice(at, at + ctx.limits.catchUpBatch);
    const { wrong, nops } = await ctx.store.transact((tx) => {
      tx.need(() => page.map((id) => ({ kind: "instance", id: instanceName(id) })));
      const { reply, writes } = settleOutside(tx, page);
      applyWrites(tx, writes);
      return {
        wrong: reply,
        nops: writes.flatMap((write) =>
          write.kind === "instance" && write.record !== null ? [write.record] : [],
        ),
      };
    }, options);
    for (const id of wrong)
      ctx.stopIfInvariantViolated(
        new Contradiction(
          `instance ${instanceName(id)} was committed as a command, but its epoch was closed without it`,
        ),
      );
    // The next instances of this replica have these Nops below their floors. The others could not
    // execute those without knowing the Nops.
    for (const { id, epoch } of nops)
      if (ownerOf(id) === ctx.identity.replica?.self)
        commitEverywhere(ctx, { id, epoch, value: "nop", deps: NO_DEPS });
    const committed = nops.map(({ id }) => id);
    await executeBlockedOn(ctx, ...committed);
    await execute(ctx, committed);
  }
}

/**
 * Instances that K of their epoch lacks and that are not stored as Nops. Also slots without a
 * record, if a later slot of the same column belongs to this replica's epoch or an earlier one: an
 * owner's slots rise from epoch to epoch, so the earlier slot belongs to no later one.
 */
async function outsideK(ctx: Context): Promise<InstanceId[]> {
  const { replica, chain } = ctx.identity;
  const epoch = replica?.epoch ?? 0;
  const open = await allOpen(ctx);
  const found: InstanceId[] = [];
  const tops = new Map<ReplicaId, number>();
  const here = open.filter((id) => (ctx.blocked.later.get(id) ?? 0) <= epoch);
  const next = linkOf(chain, epoch + 1);
  // An instance of K that is committed and waits for another one is not read: it may have
  // megabytes, and a drain calls this again and again.
  const waits = (id: InstanceId) =>
    next !== null && isCommittedHere(ctx, id) && inSettled(next.settled, id);
  for (const id of here) if (waits(id)) tops.set(ownerOf(id), slotOf(id));
  for await (const [id, record] of readInstances(
    ctx,
    here.filter((id) => !waits(id)),
  )) {
    if (record === null || !isOf(record, record.epoch)) continue;
    const isNop = record.phase === "committed" && record.value === "nop";
    if (!isNop && chainOutcomeOf(chain, record.epoch, id) === "nop") found.push(id);
    if (record.epoch <= epoch)
      tops.set(ownerOf(id), Math.max(slotOf(id), tops.get(ownerOf(id)) ?? 0));
  }
  // Up to the boundary of K, the activation itself makes all slots that K lacks Nops.
  const from = maxFrontier([ctx.executed.frontier(), next === null ? [] : boundary(next.settled)]);
  return [...found, ...holesBelow(ctx, tops, { from, open, most: ctx.limits.neverUsedMax })];
}
