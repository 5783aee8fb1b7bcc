/** Drains a closed epoch: executes K, the instances that it settled (RECONFIGURE step 10). */

import { linkOf } from "../../protocol/chain.ts";
import type { Frontier, InstanceId, ReplicaId } from "../../protocol/types.ts";
import { type Context, suspected } from "../core/context.ts";
import { countAbove } from "../core/lag.ts";
import { readInstances } from "../core/read-instances.ts";
import { roundTripMs } from "../core/round-trips.ts";
import { executeAwaited } from "../execution/execute.ts";
import type { Recovery } from "../recovery/sweep.ts";
import { isBacklogShrinking } from "../sync/catch-up.ts";
import { type Fetcher, isCommittedHere } from "../sync/fetch.ts";

/** The maximum number of instances awaited at once. The next call checks the others. */
const AWAITED_MAX = 32;

type Dependencies = {
  readonly recovery: Pick<Recovery, "schedule" | "recoverDue">;
  readonly fetcher: Fetcher;
};

/** `emptyPageMs` has the time at which each peer last replied to a drain with an empty page. */
type State = Dependencies & { readonly emptyPageMs: Map<ReplicaId, number> };

export type DrainStep = (ids: readonly InstanceId[]) => Promise<void>;

export function createDrainStep(ctx: Context, parts: Dependencies): DrainStep {
  const state: State = { ...parts, emptyPageMs: new Map() };
  return (ids) => drainStep(ctx, state, ids);
}

/**
 * One step of the drain: starts to execute, recover and fetch these instances, and waits briefly
 * for the outcome. Only voters of the closed epoch recover. They do not query the peers first,
 * because that costs a round trip and the peers rarely know more.
 */
async function drainStep(ctx: Context, state: State, ids: readonly InstanceId[]): Promise<void> {
  const before = ctx.executed.frontier();
  await executeAwaited(ctx, ids);
  for (const id of ids) if (!ctx.executed.has(id)) ctx.blocked.markUrgent(id);
  // An instance that waits for another one is not read again at each step: it may have megabytes.
  const missing: InstanceId[] = [];
  for await (const [id, record] of readInstances(
    ctx,
    ids.filter((id) => !isCommittedHere(ctx, id)),
  )) {
    if (record?.phase === "committed") continue;
    missing.push(id);
    state.recovery.schedule.recordUndecided(id, record);
  }
  state.recovery.recoverDue(missing);
  // Nearest peer first, since instances requested from one peer are not requested from the others.
  const peers = [...ctx.health.all.keys()]
    .filter((id) => shouldFetchFrom(ctx, state, id))
    .sort((a, b) => roundTripMs(ctx, a) - roundTripMs(ctx, b));
  if (missing.length > 0)
    for (const peer of peers)
      void state.fetcher.unlessBusy(peer, () => fetch(ctx, state, peer, missing));
  const left = ids.filter((id) => !ctx.executed.has(id)).slice(0, AWAITED_MAX);
  if (left.length === 0) await ctx.clock.sleep(ctx.limits.drainEveryMs, ctx.stop.signal);
  await Promise.all(left.map((id) => ctx.waiters.waitWithoutPolling(id, ctx.limits.drainEveryMs)));
  await leaveToCatchUp(ctx, before);
}

/**
 * Each step of a drain scans all open instances, so it pauses while a catch-up works through a long
 * backlog of K (LATENCY 70c).
 */
async function leaveToCatchUp(ctx: Context, start: Frontier): Promise<void> {
  const settled =
    linkOf(ctx.identity.chain, (ctx.identity.replica?.epoch ?? 0) + 1)?.settled.frontier ?? [];
  const isLong = (): boolean =>
    countAbove(ctx.executed.frontier(), settled) > ctx.limits.drainBacklogMax;
  for (
    let before = start;
    isLong() && isBacklogShrinking(ctx, before) && !ctx.stop.signal.aborted;
  ) {
    before = ctx.executed.frontier();
    await ctx.clock.sleep(ctx.limits.catchUpEveryMs, ctx.stop.signal);
  }
}

/**
 * Backs off from a peer that returned an empty page. It learns of new decisions at the same time as
 * this replica.
 */
function shouldFetchFrom(ctx: Context, state: State, peer: ReplicaId): boolean {
  const emptyMs = state.emptyPageMs.get(peer) ?? -Infinity;
  return !suspected(ctx, peer) && ctx.clock.monotonicMs() - emptyMs >= ctx.limits.drainPauseMs;
}

async function fetch(
  ctx: Context,
  state: State,
  peer: ReplicaId,
  ids: readonly InstanceId[],
): Promise<void> {
  if ((await state.fetcher.fetchFrom(peer, ids)) === "nothing")
    state.emptyPageMs.set(peer, ctx.clock.monotonicMs());
}
