/** Finds instances that are not finished by their owners, and recovers them: PROPOSAL 62 to 65. */

import { frontierSlot } from "../../protocol/frontier.ts";
import { instanceId, instanceName, ownerOf, slotOf } from "../../protocol/ids.ts";
import type { Limits } from "../../protocol/limits.ts";
import type { Frontier, InstanceId, ReplicaId, Slot } from "../../protocol/types.ts";
import type { StuckInstance } from "../api.ts";
import { allOpen, type Context, requireIdentity, suspected } from "../core/context.ts";
import { highestKnown } from "../core/lag.ts";
import { quorumSeenMs } from "../core/reachable.ts";
import { readInstances } from "../core/read-instances.ts";
import { permits } from "../core/status.ts";
import { execute, executeBlockedOn } from "../execution/execute.ts";
import { isBacklogShrinking } from "../sync/catch-up.ts";
import type { Fetcher } from "../sync/fetch.ts";
import { createRecoverer, type Recoverer } from "./recover.ts";
import type { Stuck } from "./recovery-due.ts";
import {
  createRecoverySchedule,
  isLeftToOwner,
  type RecoveryKind,
  type RecoverySchedule,
} from "./recovery-schedule.ts";
import type { Relay } from "./relay.ts";

/** Each method is documented at the function that implements it. */
export type Recovery = {
  readonly schedule: RecoverySchedule;
  readonly recoverer: Recoverer;
  /**
   * The owners of instances above the executed prefix that this process has not seen executed, as
   * of the last sweep.
   */
  readonly openColumns: ReadonlySet<ReplicaId>;
  sweep(): Promise<void>;
  recoverDue(undecided: readonly InstanceId[], kind?: RecoveryKind): void;
  openInstances(): { readonly count: number; readonly oldestUndecidedMs: number };
  stuckFor(atLeastMs: number): StuckInstance[];
};

type State = Pick<Recovery, "schedule" | "recoverer"> & {
  readonly fetcher: Pick<Fetcher, "canBeFetched" | "dropExecuted">;
  readonly openColumns: Set<ReplicaId>;
  /** How many instances were not executed here at the last sweep. */
  openCount: number;
  /**
   * The executed frontier when a sweep was last due, and the sweeps that were skipped since the
   * last one ran.
   */
  executed: Frontier;
  skipped: number;
};

export function createRecovery(ctx: Context, fetcher: State["fetcher"], relay: Relay): Recovery {
  const schedule = createRecoverySchedule(ctx);
  const recoverer = createRecoverer(ctx, schedule, relay);
  const state: State = {
    schedule,
    recoverer,
    fetcher,
    openColumns: new Set(),
    openCount: 0,
    executed: [],
    skipped: 0,
  };
  return {
    schedule,
    recoverer,
    openColumns: state.openColumns,
    sweep: () => sweep(ctx, state),
    recoverDue: (undecided, kind) => recoverDue(ctx, state, undecided, kind),
    openInstances: () => openInstances(ctx, state),
    stuckFor: (atLeastMs) => stuckFor(ctx, state, atLeastMs),
  };
}

/**
 * For `Replica.report`. No sweep runs in a worker or during a snapshot transfer, so nothing removes
 * the instances that a drain has tracked. Executed ones are therefore filtered out here.
 */
function openInstances(
  ctx: Context,
  state: State,
): { readonly count: number; readonly oldestUndecidedMs: number } {
  const count = state.openCount;
  if (!permits(ctx, "execute")) return { count, oldestUndecidedMs: 0 };
  const now = ctx.clock.monotonicMs();
  let oldest = 0;
  for (const [id, { firstSeenMs }] of state.schedule.stuck)
    if (!ctx.executed.has(id)) oldest = Math.max(oldest, now - firstSeenMs);
  return { count, oldestUndecidedMs: oldest };
}

/**
 * One pass over all open instances: executes those that are ready, and recovers those that are due.
 */
async function sweep(ctx: Context, state: State): Promise<void> {
  if (!permits(ctx, "execute") || skipsSweep(ctx, state)) return;
  const replica = requireIdentity(ctx);
  // Reads the open instances of all owners, so that a long list of one owner does not hide what is
  // stuck at another.
  const unknown = (await allOpen(ctx)).filter((id) => !ctx.executed.has(id));
  state.openCount = unknown.length;
  updateOpenColumns(ctx, state, unknown);

  const undecided = new Set<InstanceId>();
  const ready: InstanceId[] = [];
  // A blocked instance is committed. So its blocker is read instead, which may have no record here.
  const { by, on, later } = ctx.blocked;
  const hasBegun = (id: InstanceId) => (later.get(id) ?? 0) <= replica.epoch;
  const toCheck = [
    ...new Set([
      ...unknown.filter((id) => !by.has(id) && hasBegun(id)),
      ...ctx.blocked.urgent.keys(),
      ...on.keys(),
    ]),
  ];
  const executed = ctx.executed.frontier();
  const open = new Set(unknown);
  for await (const [id, record] of readInstances(ctx, toCheck)) {
    // A recovery would write a new record without this replica's promises, and so hide the loss
    // (INTEGRITY 2).
    if (record === null && open.has(id))
      await ctx.store.integrity.findLost("instance", [instanceName(id)]);
    if (ctx.executed.has(id)) ctx.blocked.clearUrgent(id);
    else if (record === null || record.phase !== "committed") {
      undecided.add(id);
      state.schedule.recordUndecided(id, record);
    } else if (!record.executed && record.epoch > replica.epoch)
      ctx.blocked.deferToEpoch(id, record.epoch);
    else if (!record.executed) {
      ready.push(id);
      // With its floor in memory, `execute` sees without a plan whether it waits for a known
      // blocker.
      ctx.blocked.setFloor(id, record.deps.floor, executed);
    } else ctx.executed.add(id);
  }
  for (const id of holes(ctx, unknown)) undecided.add(id);
  state.schedule.retain(undecided);
  state.recoverer.retainBallots(undecided);
  ctx.blocked.dropExecuted(ctx.executed);
  state.fetcher.dropExecuted();
  ctx.unexecuted.recordCommitted([
    ...unknown.filter((id) => !undecided.has(id)),
    ...nextExecutedByPeers(ctx),
  ]);
  recoverDue(ctx, state, [...undecided]);
  try {
    // Another process may have committed or executed these blockers, without notifying this one.
    await executeBlockedOn(ctx, ...[...ctx.blocked.on.keys()].filter((id) => !undecided.has(id)));
    const free = ready.filter((id) => !ctx.blocked.by.has(id));
    await execute(ctx, free, ctx.limits.executeBatchMax);
  } catch (error) {
    ctx.unexecuted.recordFailure(ready, error);
    throw error;
  }
}

/**
 * New commits pile up behind a backlog, and each sweep would scan them all. So while it shrinks,
 * one sweep is skipped for each page of open instances (LATENCY 70c).
 */
function skipsSweep(ctx: Context, state: State): boolean {
  const skips =
    (state.skipped + 1) * ctx.limits.pageEntriesMax <= state.openCount &&
    isBacklogShrinking(ctx, state.executed);
  state.skipped = skips ? state.skipped + 1 : 0;
  state.executed = ctx.executed.frontier();
  return skips;
}

/** Implements `Replica.stuck`. */
function stuckFor(ctx: Context, state: State, atLeastMs: number): StuckInstance[] {
  const now = ctx.clock.monotonicMs();
  const all = [...state.schedule.stuck].map(([id, { firstSeenMs, attempts }]) => ({
    id,
    sinceMs: now - firstSeenMs,
    recoveries: attempts,
  }));
  return all.filter(({ sinceMs }) => sinceMs >= atLeastMs).sort((a, b) => b.sinceMs - a.sinceMs);
}

/** Starts the recoveries that are due among these instances, as far as their bounds allow. */
function recoverDue(
  ctx: Context,
  state: State,
  undecided: readonly InstanceId[],
  kind: RecoveryKind = "recovery",
): void {
  const { schedule, recoverer, fetcher } = state;
  const { stuck } = schedule;
  const firstSeen = (id: InstanceId) => stuck.get(id)?.firstSeenMs ?? 0;
  for (const id of undecided) if (!stuck.has(id)) schedule.recordUndecided(id, null);
  const due = undecided
    .filter(
      (id) =>
        !recoverer.running.has(id) &&
        schedule.isDue(id, kind) &&
        !fetcher.canBeFetched(id, kind === "hedge" ? ownerOf(id) : undefined),
    )
    .sort((a, b) => firstSeen(a) - firstSeen(b) || a - b);
  let bytesInFlight = 0;
  let largeWaits = false;
  for (const id of recoverer.running.keys()) bytesInFlight += largeBytes(stuck.get(id), ctx.limits);
  for (const id of due) {
    if (recoverer.running.size >= ctx.limits.recoveriesMax || !mayRecover(ctx)) return;
    // Under load all open instances may look old at once. To recover them all, while their owners
    // work on them, would only add to the load.
    if (
      kind !== "hedge" &&
      isLeftToOwner(ctx, id) &&
      recoverer.running.size >= ctx.limits.recoveriesOfLivingMax
    )
      continue;
    const bytes = largeBytes(stuck.get(id), ctx.limits);
    // Start large values in order of age. Otherwise newer ones could starve one that has to wait.
    largeWaits ||=
      bytes > 0 && bytesInFlight > 0 && bytesInFlight + bytes > ctx.limits.recoveriesBytesMax;
    if (bytes > 0 && largeWaits) continue;
    bytesInFlight += bytes;
    schedule.recordAttempt(id);
    void recoverer.recover(id, kind);
  }
}

/**
 * The bytes that count towards `recoveriesBytesMax` (step 64), since concurrent recoveries share
 * the bandwidth. 0 for a small value.
 */
function largeBytes(stuck: Stuck | undefined, limits: Limits): number {
  const bytes = stuck?.bytes ?? 0;
  return bytes > limits.recoveriesBytesMax / limits.recoveriesMax ? bytes : 0;
}

/**
 * Nothing is recovered until a slow quorum has reported its progress. After an outage
 * this replica learns of the newest instances first. The others executed their dependencies long
 * ago, so it must fetch those instead of recovering them (PROPOSAL 63a).
 */
function mayRecover(ctx: Context): boolean {
  if (!permits(ctx, "takeBallot")) return false;
  const reportedMs = quorumSeenMs(ctx, ({ syncMs }, id) => (suspected(ctx, id) ? null : syncMs));
  return reportedMs >= ctx.clock.monotonicMs() - ctx.limits.suspectMs;
}

/**
 * In each column, the next instance to execute here if a peer has executed it. It is committed,
 * even if it has no record here.
 */
function nextExecutedByPeers(ctx: Context): InstanceId[] {
  const executed = ctx.executed.frontier();
  return highestKnown(ctx).flatMap(([replica, top]) => {
    const next = frontierSlot(executed, replica) + 1;
    return next <= top ? [instanceId(replica, next as Slot)] : [];
  });
}

function updateOpenColumns(ctx: Context, state: State, open: readonly InstanceId[]): void {
  state.openColumns.clear();
  for (const id of open) state.openColumns.add(ownerOf(id));
  const executed = ctx.executed.frontier();
  for (const [replica, top] of highestKnown(ctx))
    if (top > frontierSlot(executed, replica)) state.openColumns.add(replica);
}

/**
 * Slots without a record here, below a known instance of their column. They may never have been
 * used.
 */
function holes(ctx: Context, open: readonly InstanceId[]): InstanceId[] {
  const tops = new Map<ReplicaId, number>();
  for (const id of [...open, ...ctx.executed.above()])
    tops.set(ownerOf(id), Math.max(slotOf(id), tops.get(ownerOf(id)) ?? 0));
  return holesBelow(ctx, tops, {
    from: ctx.executed.frontier(),
    open,
    most: ctx.limits.recoveriesMax,
  });
}

/**
 * The lowest slots above `from` and below `tops` that are neither open nor executed, at most `most`
 * in each column. The limit is for each column, because a faulty peer may name a slot that is far
 * too high, which must not hide the holes of the other columns.
 */
export function holesBelow(
  ctx: Context,
  tops: ReadonlyMap<ReplicaId, number>,
  {
    from,
    open,
    most,
  }: { readonly from: Frontier; readonly open: readonly InstanceId[]; readonly most: number },
): InstanceId[] {
  const seen = new Set<InstanceId>(open);
  const found: InstanceId[] = [];
  for (const [replica, top] of tops) {
    let left = most;
    for (let at = frontierSlot(from, replica) + 1; at < top && left > 0; at++) {
      const id = instanceId(replica, at as Slot);
      if (seen.has(id) || ctx.executed.has(id)) continue;
      found.push(id);
      left--;
    }
  }
  return found;
}
