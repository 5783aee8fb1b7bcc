/**
 * Hedging (LATENCY 72 to 76). Once an instance has blocked execution or a read for longer than a
 * healthy owner needs, this process fetches it from another voter and recovers it, without waiting
 * for the failure detector.
 */

import { isVoter } from "../../protocol/chain.ts";
import { frontierSlot } from "../../protocol/frontier.ts";
import { instanceId, ownerOf, slotOf } from "../../protocol/ids.ts";
import type { SlotRange } from "../../protocol/messages.ts";
import type { InstanceId, InstanceRecord, ReplicaId, Slot } from "../../protocol/types.ts";
import { valueWeight } from "../../protocol/wire/weight.ts";
import { type Context, respondedSince, suspected } from "../core/context.ts";
import { stopOrLog } from "../core/failures.ts";
import { beyondMs } from "../core/quorum-call.ts";
import { readInstances } from "../core/read-instances.ts";
import { otherVoters, roundTripMs } from "../core/round-trips.ts";
import { permits } from "../core/status.ts";
import { executeBlockedOn } from "../execution/execute.ts";
import { type Fetcher, isCommittedHere } from "../sync/fetch.ts";
import { within } from "../timers.ts";
import { hedgeDelayMs } from "./hedge-delay.ts";
import { isTooLargeToRelay } from "./relay.ts";
import type { Recovery } from "./sweep.ts";

/** The two halves of a background loop. */
export type Hedger = {
  /** Does no I/O unless an instance is late, or its owner is unreachable. */
  step(): Promise<void>;
  /** Resolves when the next step is due. It sets no timer while nothing is blocked. */
  sleep(): Promise<void>;
};

type Dependencies = {
  readonly recovery: Pick<Recovery, "schedule" | "recoverDue">;
  readonly fetcher: Fetcher;
};

type State = Dependencies & {
  /** The owners whose instances are being fetched. */
  readonly fetching: Set<ReplicaId>;
  /**
   * Until when each owner's blockers are fetched without a delay, because its Commits did not
   * arrive.
   */
  readonly bypassedUntilMs: Map<ReplicaId, number>;
};

/** The instances of one owner that block something here, the oldest first. */
type Blockers = Map<ReplicaId, [InstanceId, ...InstanceId[]]>;

export function createHedger(ctx: Context, parts: Dependencies): Hedger {
  const { clock, limits, stop } = ctx;
  const state: State = {
    ...parts,

    fetching: new Set(),
    bypassedUntilMs: new Map(),
  };
  let wake = (): void => {};
  stop.signal.addEventListener("abort", () => wake());
  return {
    async step() {
      for (const [owner, ids] of blockers(ctx)) await hedgeOwner(ctx, state, owner, ids);
    },
    async sleep() {
      if (blockers(ctx).size === 0 && !stop.signal.aborted)
        await new Promise<void>((resolve) => {
          wake = resolve;
          ctx.blocked.onUrgent(resolve);
        });
      const leftMs = [...blockers(ctx)].map(
        ([owner, [oldest]]) => hedgeDelayMs(ctx, owner) - waitedMs(ctx, oldest),
      );
      // An instance that begins to block during the sleep must not be overslept.
      const isDegraded = otherVoters(ctx).some((id) => isBypassed(ctx, state, id));
      const longestMs = isDegraded ? limits.hedgeEveryMs : limits.hedgeAfterMs;
      const ms = Math.ceil(
        Math.min(longestMs, ...leftMs.map((left) => (left > 0 ? left : limits.hedgeEveryMs))),
      );
      await clock.sleep(ms, stop.signal);
    },
  };
}

/**
 * Leaves out what has waited so long that the sweep is in charge, so that an instance that stays
 * stuck causes no polling.
 */
function blockers(ctx: Context): Blockers {
  const byOwner: Blockers = new Map();
  const oldestMs = ctx.clock.monotonicMs() - ctx.limits.ownerTimeoutMs;
  for (const [id, sinceMs] of ctx.blocked.urgent) {
    if (sinceMs < oldestMs || !isMissing(ctx, id)) continue;
    const ids = byOwner.get(ownerOf(id));
    if (ids === undefined) byOwner.set(ownerOf(id), [id]);
    else if (ids.length < ctx.limits.recoveriesMax) ids.push(id);
  }
  return byOwner;
}

function isMissing(ctx: Context, id: InstanceId): boolean {
  return !isCommittedHere(ctx, id) && !ctx.inFlight.leading.has(id);
}

function waitedMs({ clock, blocked }: Context, id: InstanceId): number {
  return clock.monotonicMs() - (blocked.urgent.get(id) ?? Infinity);
}

function sinceRequestMs({ clock, health }: Context, owner: ReplicaId): number {
  return clock.monotonicMs() - (health.get(owner)?.lastRequestMs ?? -Infinity);
}

function heartbeatOverdueMs(ctx: Context, owner: ReplicaId): number {
  return ctx.limits.syncEveryMs + hedgeDelayMs(ctx, owner);
}

function isResponding(ctx: Context, owner: ReplicaId): boolean {
  return respondedSince(ctx, owner, ctx.clock.monotonicMs() - heartbeatOverdueMs(ctx, owner));
}

/**
 * Whether a heartbeat is overdue in either direction, since a link may fail in only one. That tells
 * a faulty owner from a slow one sooner than the failure detector does (LATENCY 72a).
 */
function isSilent(ctx: Context, owner: ReplicaId): boolean {
  return isReplyOverdue(ctx, owner) || isRequestOverdue(ctx, owner);
}

/**
 * Whether the owner has left a heartbeat without a reply for too long. Silence alone proves
 * nothing, because a slow voter can delay the next heartbeat (LATENCY 72a).
 */
function isReplyOverdue(ctx: Context, owner: ReplicaId): boolean {
  const awaitedMs = ctx.clock.monotonicMs() - (ctx.health.get(owner)?.awaitedSinceMs ?? Infinity);
  return (
    !isResponding(ctx, owner) && (awaitedMs >= hedgeDelayMs(ctx, owner) || suspected(ctx, owner))
  );
}

/**
 * The owner's rounds may be slow too, and another process of this replica may receive some or all
 * of its requests.
 */
function isRequestOverdue(ctx: Context, owner: ReplicaId): boolean {
  const sinceMs = sinceRequestMs(ctx, owner);
  const oldestMs = ctx.clock.monotonicMs() - sinceMs - ctx.limits.peerTimeoutMs;
  const gaps = ctx.health.get(owner)?.requestGaps.filter(({ endMs }) => endMs >= oldestMs) ?? [];
  const slackMs = Math.max(0, ...gaps.map(({ excessMs }) => excessMs));
  return (
    sinceMs > heartbeatOverdueMs(ctx, owner) + slackMs && sinceMs < 2 * ctx.limits.quorumLostMs
  );
}

function isBypassed(ctx: Context, state: State, owner: ReplicaId): boolean {
  return (
    suspected(ctx, owner) ||
    ctx.clock.monotonicMs() < (state.bypassedUntilMs.get(owner) ?? -Infinity)
  );
}

async function hedgeOwner(
  ctx: Context,
  state: State,
  owner: ReplicaId,
  ids: readonly InstanceId[],
): Promise<void> {
  const afterMs = hedgeDelayMs(ctx, owner);
  const silent = isSilent(ctx, owner);
  // Large values are left to their owner, so loading them would be in vain (LATENCY 74a).
  const isLarge = (id: InstanceId): boolean =>
    isTooLargeToRelay(state.recovery.schedule.stuck.get(id)?.bytes ?? 0);
  const late = ids.filter((id) => waitedMs(ctx, id) >= afterMs && (silent || !isLarge(id)));
  const bypassed = isBypassed(ctx, state, owner);
  if ((late.length === 0 && !bypassed) || !permits(ctx, "hedge")) return;
  // Under overload every instance is late, and hedges would only add work (LATENCY 76).
  if (!silent && ctx.clock.busyShare() >= ctx.limits.overloadFromShare) return;
  if (bypassed) void fetchAround(ctx, state, owner, ids);

  const records = await readUndecided(ctx, late);
  const hedged = [...records].filter(
    ([id, record]) => graceMs(ctx, owner, record) <= waitedMs(ctx, id) - afterMs,
  );
  const mayBeLost = sinceRequestMs(ctx, owner) >= afterMs && [...records.values()].includes(null);
  if (!bypassed && (hedged.length > 0 || mayBeLost))
    void fetchAround(ctx, state, owner, ids).then((count) => {
      if (count > 0)
        state.bypassedUntilMs.set(owner, ctx.clock.monotonicMs() + ctx.limits.hedgeBypassMs);
    });

  if (!recoverAll(ctx, state, hedged)) return;
  const others = await readUndecided(ctx, await furtherBlockers(ctx, state, owner, ids));
  recoverAll(
    ctx,
    state,
    [...others].filter(([, record]) => graceMs(ctx, owner, record) <= afterMs),
  );
}

/**
 * How much longer a late instance is left to its owner. Its payload may still be in transit, and a
 * Recover that overtook it would make the write a Nop (LATENCY 74a).
 */
function graceMs(ctx: Context, owner: ReplicaId, record: InstanceRecord | null): number {
  const value = record?.value ?? record?.initPayload ?? null;
  // An own payload is stored before it is sent, so this slot is unused.
  if (value === null && owner === ctx.identity.replica?.self) return 0;
  // Behind a cut link, the owner commits with other voters.
  if (isSilent(ctx, owner))
    return value === null && !isResponding(ctx, owner) ? 3 * hedgeDelayMs(ctx, owner) : 0;
  return value === null || isTooLargeToRelay(valueWeight(value))
    ? Infinity
    : beyondMs(valueWeight(value), ctx.limits);
}

/**
 * Also resumes what waited for the others: a Commit arrives at only one process of this replica.
 */
async function readUndecided(
  ctx: Context,
  ids: readonly InstanceId[],
): Promise<Map<InstanceId, InstanceRecord | null>> {
  const records = new Map<InstanceId, InstanceRecord | null>();
  for await (const [id, record] of readInstances(ctx, ids))
    if (record?.phase !== "committed") records.set(id, record);
  const committed = ids.filter((id) => !records.has(id));
  for (const id of committed) ctx.blocked.clearUrgent(id);
  executeBlockedOn(ctx, ...committed).catch(
    stopOrLog(ctx, "execution failed for now; the sweep will retry"),
  );
  return records;
}

/**
 * @returns whether any of them has just become late through its owner's fault, and not that of a
 *   recovery
 */
function recoverAll(
  ctx: Context,
  { recovery }: State,
  records: readonly (readonly [InstanceId, InstanceRecord | null])[],
): boolean {
  if (records.length === 0 || !permits(ctx, "preemptOwner")) return false;
  const isNew = records.some(
    ([id, record]) => recovery.schedule.stuck.get(id)?.isLate !== true && !isPreempted(id, record),
  );
  for (const [id, record] of records) recovery.schedule.recordLate(id, record);
  recovery.recoverDue(
    records.map(([id]) => id),
    "hedge",
  );
  return isNew;
}

function isPreempted(id: InstanceId, record: InstanceRecord | null): boolean {
  return record !== null && record.ballot.counter > 0 && record.ballot.replica !== ownerOf(id);
}

/**
 * The owner's other instances that are hedged together with a late one. Execution names only a few
 * blockers at a time, and each further group would cost another delay (LATENCY 74b).
 */
async function furtherBlockers(
  ctx: Context,
  state: State,
  owner: ReplicaId,
  ids: readonly InstanceId[],
): Promise<InstanceId[]> {
  const found = new Set(ids);
  const waiting = [...ctx.blocked.by.keys()].slice(-ctx.limits.catchUpBatch);
  for await (const [, record] of readInstances(ctx, waiting))
    for (const id of record?.deps.explicit ?? []) found.add(id);
  if (isSilent(ctx, owner)) for (const id of await ctx.scanOpen()) found.add(id);
  const isNew = (id: InstanceId): boolean =>
    isMissing(ctx, id) && state.recovery.schedule.stuck.get(id)?.isLate !== true;
  return [...found]
    .filter((id) => ownerOf(id) === owner && isNew(id))
    .slice(0, ctx.limits.recoveriesMax);
}

/**
 * Fetches the blockers from the nearest third voter, since no Commit arrives across a cut link
 * (LATENCY 73). The page reaches beyond them, because each commit would reveal the next missing
 * one. Never rejects.
 * @returns how many instances it committed
 */
async function fetchAround(
  ctx: Context,
  { fetcher, fetching }: State,
  owner: ReplicaId,
  ids: readonly InstanceId[],
): Promise<number> {
  const peers = otherVoters(ctx).filter(
    (id) => id !== owner && !suspected(ctx, id) && !fetcher.isBusy(id),
  );
  const [peer] = peers.sort((a, b) => roundTripMs(ctx, a) - roundTripMs(ctx, b));
  if (peer === undefined || fetching.has(owner)) return 0;
  const top = Math.max(...ids.map(slotOf)) + ctx.limits.hedgeFetchAhead;
  const after = Math.max(
    frontierSlot(ctx.executed.frontier(), owner),
    top - ctx.limits.pageEntriesMax,
  );
  const column = Array.from({ length: top - after }, (_, i) =>
    instanceId(owner, (after + 1 + i) as Slot),
  );
  fetching.add(owner);
  // If the peer does not reply, it stays busy, so the next fetch goes to another one.
  const count = await within(
    ctx.clock,
    hedgeDelayMs(ctx, peer),
    fetcher.fetchCommitted(
      peer,
      [...new Set([...ids, ...column])].sort((a, b) => a - b),
    ),
  );
  fetching.delete(owner);
  return count ?? 0;
}

/**
 * Hedges the instances that a learner fetches, without the slots by which `fetchAround` reaches
 * ahead. Only their owner may have named them to the learner (LATENCY 74d).
 */
export function hedgeForLearner(ctx: Context, from: ReplicaId, ranges: readonly SlotRange[]): void {
  const { chain, replica } = ctx.identity;
  const last = ranges.at(-1);
  if (last === undefined || replica === null || isVoter(chain, replica.epoch, from)) return;
  if (!otherVoters(ctx).includes(last.replica)) return;
  const prefix = frontierSlot(ctx.executed.frontier(), last.replica);
  const top = Math.min(last.to - ctx.limits.hedgeFetchAhead, prefix + ctx.limits.pageEntriesMax);
  for (let slot = prefix + 1; slot <= top; slot++) {
    const id = instanceId(last.replica, slot as Slot);
    if (isMissing(ctx, id)) ctx.blocked.markUrgent(id);
  }
}
