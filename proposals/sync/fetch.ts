/**
 * Fetches instances that peers have executed and this replica lacks. They are decided, so they need
 * no recovery. Each peer has one page in flight, and no instance is requested from two peers,
 * because all pages share this datacenter's link (PROPOSAL 69, LATENCY 70).
 */

import { stepAcceptor } from "../../protocol/acceptor.ts";
import { linkOf } from "../../protocol/chain.ts";
import { covers, frontierSlot } from "../../protocol/frontier.ts";
import { ownerOf, slotOf } from "../../protocol/ids.ts";
import type { CommittedInstance, SlotRange } from "../../protocol/messages.ts";
import { thresholds } from "../../protocol/quorum.ts";
import { boundary } from "../../protocol/settled.ts";
import type { Epoch, InstanceId, ReplicaId } from "../../protocol/types.ts";
import { earlierFirst } from "../../protocol/value.ts";
import { instanceWeight } from "../../protocol/wire/weight.ts";
import { applyWrites, type Context, respondedSince, suspected } from "../core/context.ts";
import { undecided } from "../core/read-instances.ts";
import { roundTripMs } from "../core/round-trips.ts";
import {
  afterCommit,
  execute,
  executeBlockedOn,
  floorTops,
  tryMany,
} from "../execution/execute.ts";
import { shareOf, touchedBy } from "../execution/touched.ts";
import type { RecordRef, SpacePriority } from "../ports.ts";

/**
 * The size of the first page requested from a peer. It is small, because each instance may have the
 * maximum size.
 */
const FIRST_COUNT = 2;

type Page = { readonly ids: ReadonlySet<InstanceId>; readonly sinceMs: number };

type Fetching = {
  /**
   * The peers that are being fetched from, each with its current page. Null before the first page.
   */
  readonly from: Map<ReplicaId, Page | null>;
  /** The fetches among these that are hedges. */
  readonly hedges: Map<ReplicaId, Promise<void>>;
  /**
   * For each instance, the peers that executed it but will never have its record: a snapshot
   * covered it, or the slot was unused.
   */
  readonly lacking: Map<InstanceId, Set<ReplicaId>>;
  /**
   * The idle timeout of each peer's next page: twice the time that the last one took, within
   * bounds.
   */
  readonly pageMs: Map<ReplicaId, number>;
  /** How long each peer's last page took, if it arrived. */
  readonly tookMs: Map<ReplicaId, number>;
  /** The size of each peer's next page, estimated from the instances in its last one. */
  readonly counts: Map<ReplicaId, number>;
};

/** Each method is documented at the function that implements it. */
export type Fetcher = {
  canBeFetched(id: InstanceId, except?: ReplicaId): boolean;
  lacks(peer: ReplicaId, id: InstanceId): boolean;
  isWanted(peer: ReplicaId, id: InstanceId): boolean;
  isGone(epoch: Epoch, ids: readonly InstanceId[]): boolean;
  unlessBusy(peer: ReplicaId, walk: () => Promise<unknown>): Promise<void>;
  fetchFrom(peer: ReplicaId, ids: readonly InstanceId[]): Promise<Fetched>;
  fetchCommitted(peer: ReplicaId, ids: readonly InstanceId[]): Promise<number>;
  /** Whether a fetch from this peer is in progress. */
  isBusy(peer: ReplicaId): boolean;
  /** Frees what is remembered about instances that are executed by now. */
  dropExecuted(): void;
};

export function createFetcher(ctx: Context): Fetcher {
  const fetching: Fetching = {
    from: new Map(),
    hedges: new Map(),
    lacking: new Map(),
    pageMs: new Map(),
    tookMs: new Map(),
    counts: new Map(),
  };
  return {
    canBeFetched: (id, except) => canBeFetched(ctx, fetching, id, except),
    lacks: (peer, id) => lacks(fetching, peer, id),
    isWanted: (peer, id) => isWanted(ctx, fetching, peer, id),
    isGone: (epoch, ids) => isGone(ctx, fetching, epoch, ids),
    unlessBusy: (peer, walk) => unlessBusy(ctx, fetching, peer, walk),
    fetchFrom: (peer, ids) => fetchFrom(ctx, fetching, peer, ids),
    fetchCommitted: (peer, ids) => fetchCommitted(ctx, fetching, peer, ids),
    isBusy: (peer) => fetching.from.has(peer),
    dropExecuted() {
      for (const id of fetching.lacking.keys())
        if (ctx.executed.has(id)) fetching.lacking.delete(id);
    },
  };
}

/** Based on the peer's last sync. An executed instance stays executed. */
function hasExecuted(ctx: Context, peer: ReplicaId, id: InstanceId): boolean {
  return covers(ctx.health.get(peer)?.sync?.executed ?? [], id);
}

function lacks(fetching: Fetching, peer: ReplicaId, id: InstanceId): boolean {
  return fetching.lacking.get(id)?.has(peer) ?? false;
}

/** Whether a reachable peer has executed the instance and has not reported it missing. */
function canBeFetched(
  ctx: Context,
  fetching: Fetching,
  id: InstanceId,
  except?: ReplicaId,
): boolean {
  for (const peer of ctx.health.all.keys())
    if (
      peer !== except &&
      hasExecuted(ctx, peer, id) &&
      !lacks(fetching, peer, id) &&
      !suspected(ctx, peer)
    )
      return true;
  return false;
}

/**
 * Whether one of these instances, or one of their blockers, can no longer be fetched: every peer in
 * a later epoch has reported it missing. That includes briefly unreachable peers. A congested link
 * is no evidence of loss, and the caller discards all its data if this is true (RECONFIGURE 10c).
 */
function isGone(
  ctx: Context,
  fetching: Fetching,
  epoch: Epoch,
  ids: readonly InstanceId[],
): boolean {
  const sinceMs = ctx.clock.monotonicMs() - Math.max(ctx.limits.leftBehindMs, ctx.limits.suspectMs);
  const peers = [...ctx.health.all].flatMap(([id, peer]) =>
    peer.epoch > epoch && respondedSince(ctx, id, sinceMs) ? [id] : [],
  );
  const needed = ids.flatMap((id) => [id, ctx.blocked.by.get(id) ?? id]);
  return (
    peers.length > 0 &&
    needed.some((id) => !ctx.executed.has(id) && peers.every((peer) => lacks(fetching, peer, id)))
  );
}

/** Runs `walk`, unless a fetch from this peer is already in progress. Never rejects. */
async function unlessBusy(
  ctx: Context,
  fetching: Fetching,
  peer: ReplicaId,
  walk: () => Promise<unknown>,
): Promise<void> {
  const { from, hedges } = fetching;
  // Behind a cut link one hedge follows another, which would starve the catch-up (LATENCY 73).
  if (hedges.has(peer)) await hedges.get(peer);
  if (from.has(peer)) return;
  from.set(peer, null);
  try {
    await walk();
  } catch (error) {
    ctx.stopIfInvariantViolated(error);
    ctx.logFailure("fetching missing instances failed; it is tried again", error);
  } finally {
    from.delete(peer);
  }
}

/**
 * `nothing`: the peer had none of the instances. `idle`: there was nothing to request, or other
 * peers are serving it.
 */
export type Fetched = "some" | "nothing" | "idle" | "noReply";

/** Fetches these instances from the peer, as far as it has them, and commits them page by page. */
async function fetchFrom(
  ctx: Context,
  fetching: Fetching,
  peer: ReplicaId,
  ids: readonly InstanceId[],
): Promise<Fetched> {
  let fetched: Fetched = "idle";
  for (let left = ids; !ctx.stop.signal.aborted; ) {
    left = left.filter((id) => isWanted(ctx, fetching, peer, id));
    const next = left.slice(
      0,
      Math.min(ctx.limits.pageEntriesMax, fetching.counts.get(peer) ?? FIRST_COUNT),
    );
    if (next.length === 0) return fetched;
    // Reserve the instances before reading the store, and until the page is committed, so that no
    // other peer is sent the same request.
    fetching.from.set(peer, { ids: new Set(next), sinceMs: ctx.clock.monotonicMs() });
    const requested = await undecided(ctx, next);
    if (requested.length < next.length)
      left = left.filter((id) => !next.includes(id) || requested.includes(id));
    if (requested.length === 0) continue;
    const page = await requestPage(ctx, fetching, peer, requested);
    if (page === null) return "noReply";
    if (page.length > 0) fetched = "some";
    else if (fetched === "idle") fetched = "nothing";
    const newlyCommitted = await commitPage(ctx, page);
    ctx.meter.count("epoxy_instances_caught_up_total", {}, newlyCommitted);
    const seen = new Set(seenIn(requested, page));
    left = left.filter((id) => !seen.has(id));
    // Another process of this replica seems to fetch the same. So continue at a random place: the
    // two then meet only near the end.
    if (2 * newlyCommitted < page.length)
      left = rotated(left, Math.floor(ctx.random.next() * left.length));
  }
  return fetched;
}

/**
 * Fetches one page of instances, of which the peer may have committed only a few. Never rejects
 * (LATENCY 73).
 * @returns how many of them were not committed here before
 */
async function fetchCommitted(
  ctx: Context,
  fetching: Fetching,
  peer: ReplicaId,
  ids: readonly InstanceId[],
): Promise<number> {
  if (fetching.from.has(peer)) return 0;
  let newlyCommitted = 0;
  const hedge = unlessBusy(ctx, fetching, peer, async () => {
    const wanted = ids
      .filter((id) => isWanted(ctx, fetching, peer, id))
      .slice(0, ctx.limits.pageEntriesMax);
    fetching.from.set(peer, { ids: new Set(wanted), sinceMs: ctx.clock.monotonicMs() });
    const requested = await undecided(ctx, wanted);
    if (requested.length === 0) return;
    ctx.meter.count("epoxy_hedges_total", { kind: "fetch" });
    // The idle timeout is short, since a lost page keeps the catch-up from this peer. A mostly
    // empty page must not change its estimates.
    const pageMs = new Map([[peer, ctx.limits.pageHedgeMs + roundTripMs(ctx, peer)]]);
    const page = await requestPage(
      ctx,
      { ...fetching, pageMs, tookMs: new Map(), counts: new Map() },
      peer,
      requested,
    );
    newlyCommitted = await commitPage(ctx, page ?? []);
  });
  fetching.hedges.set(peer, hedge);
  await hedge;
  fetching.hedges.delete(peer);
  return newlyCommitted;
}

/** Whether to request the instance from this peer now. */
function isWanted(ctx: Context, fetching: Fetching, peer: ReplicaId, id: InstanceId): boolean {
  return (
    !isCommittedHere(ctx, id) &&
    !lacks(fetching, peer, id) &&
    !isBeingFetched(ctx, fetching, id, peer)
  );
}

function rotated<T>(list: readonly T[], by: number): readonly T[] {
  return [...list.slice(by), ...list.slice(0, by)];
}

/**
 * The requested instances that the page covers: all up to the last one in it. Later ones may be
 * absent only because the page was full.
 */
function seenIn(
  requested: readonly InstanceId[],
  page: readonly CommittedInstance[],
): readonly InstanceId[] {
  const came = new Set(page.map(({ id }) => id));
  const last = requested.findLastIndex((id) => came.has(id));
  return last === -1 ? requested : requested.slice(0, last + 1);
}

/**
 * Whether it is committed here: executed, or waiting for another one or for its epoch. If it waits
 * for itself, it is not committed yet.
 */
export function isCommittedHere({ executed, blocked, identity }: Context, id: InstanceId): boolean {
  // Once its epoch has begun, only the store knows: a resync may have deleted the Commit
  // (TRUNCATION 6a).
  const awaitsEpoch = (blocked.later.get(id) ?? 0) > (identity.replica?.epoch ?? 0);
  return executed.has(id) || (blocked.by.get(id) ?? id) !== id || awaitsEpoch;
}

/** Whether the instance was requested from another peer that has it and may still reply. */
function isBeingFetched(ctx: Context, fetching: Fetching, id: InstanceId, to: ReplicaId): boolean {
  const now = ctx.clock.monotonicMs();
  for (const [peer, page] of fetching.from) {
    if (
      peer === to ||
      page === null ||
      !page.ids.has(id) ||
      !hasExecuted(ctx, peer, id) ||
      lacks(fetching, peer, id)
    )
      continue;
    const lateMs = suspected(ctx, peer) ? 0 : 2 * (fetching.tookMs.get(peer) ?? 0);
    const timeoutMs = respondedSince(ctx, peer, page.sinceMs)
      ? Math.max(ctx.limits.slowPageHedgeMs, lateMs)
      : ctx.limits.pageHedgeMs;
    if (now - page.sinceMs < timeoutMs) return true;
  }
  return false;
}

/**
 * The timeout is short until pages prove to be slow: a lost page must not delay what other peers
 * have.
 * @returns null without a page
 */
async function requestPage(
  ctx: Context,
  fetching: Fetching,
  peer: ReplicaId,
  requested: readonly InstanceId[],
): Promise<readonly CommittedInstance[] | null> {
  const sinceMs = ctx.clock.monotonicMs();
  // Only these can count as lacking: what the peer has not executed yet, it may still get.
  const executed = new Set(requested.filter((id) => hasExecuted(ctx, peer, id)));
  const idleTimeoutMs = fetching.pageMs.get(peer) ?? ctx.limits.pageTimeoutMs;
  let count = Math.ceil(requested.length / 4);
  try {
    const request = { kind: "downloadInstances", ranges: rangesOf(requested) } as const;
    const response = await ctx.peers.request(peer, request, {
      timeoutMs: ctx.limits.transferTimeoutMs,
      idleTimeoutMs,
      signal: ctx.stop.signal,
    });
    if (!ctx.health.recordReply(peer, response, null) || response.reply.kind !== "instances")
      return null;
    fetching.tookMs.set(peer, ctx.clock.monotonicMs() - sinceMs);
    const page = response.reply.instances;
    const found = new Set(page.map(({ id }) => id));
    const seen = seenIn(requested, page);
    for (const id of seen) if (executed.has(id) && !found.has(id)) markLacking(fetching, id, peer);
    const bytes = page.reduce((sum, { value, deps }) => sum + instanceWeight(value, deps), 0);
    // If the peer has none of them, request more next time, since an empty page costs nothing.
    count =
      page.length === 0
        ? 4 * requested.length
        : Math.floor((ctx.limits.fetchBytesMax * page.length) / bytes);
    return page;
  } catch (error) {
    ctx.stopIfInvariantViolated(error);
    ctx.logFailure("no reply to a fetch", error, { peer });
    fetching.tookMs.delete(peer);
    return null;
  } finally {
    const nextMs = 2 * (ctx.clock.monotonicMs() - sinceMs);
    fetching.pageMs.set(
      peer,
      Math.min(ctx.limits.downloadTimeoutMs, Math.max(ctx.limits.pageTimeoutMs, nextMs)),
    );
    fetching.counts.set(peer, Math.max(1, Math.min(ctx.limits.pageEntriesMax, count)));
  }
}

function markLacking({ lacking }: Fetching, id: InstanceId, peer: ReplicaId): void {
  const peers = lacking.get(id);
  if (peers === undefined) lacking.set(id, new Set([peer]));
  else peers.add(peer);
}

/**
 * Commits and executes the page in few transactions, about in the order in which the instances were
 * submitted, so that few of them block.
 * @returns how many of them were not committed here before
 */
export async function commitPage(
  ctx: Context,
  page: readonly CommittedInstance[],
): Promise<number> {
  let newlyCommitted = 0;
  const ordered = [...page].sort(earlierFirst);
  while (ordered.length > 0) {
    const touched = firstTouched(ctx, ordered);
    const batch = ordered.splice(0, touched.length);
    const ids = batch.map(({ id }) => id);
    const options = { priority: () => priorityOfFetch(ctx, ids) };
    const transaction = ctx.store.transact((tx) => {
      tx.need(() => [
        ...touched.flat(),
        ...batch.flatMap(({ deps }) => floorTops(ctx, deps.floor)),
      ]);
      let written = 0;
      for (const instance of batch) {
        const { writes } = stepAcceptor(tx, { kind: "commit", ...instance }, ctx.limits);
        applyWrites(tx, writes);
        if (writes.length > 0) written++;
      }
      return { results: tryMany(ctx, tx, ids), written };
    }, options);
    transaction.catch((error: unknown) => ctx.unexecuted.recordFailure(ids, error));
    const { results, written } = await transaction;
    newlyCommitted += written;
    await afterCommit(ctx, results);
    const rest = ids.slice(results.length);
    await execute(ctx, rest);
    await executeBlockedOn(ctx, ...rest);
  }
  return newlyCommitted;
}

/**
 * A full store takes the last instances of a closed epoch if the next one has no quorum without
 * this voter (TRUNCATION 8a).
 */
function priorityOfFetch(ctx: Context, ids: readonly InstanceId[]): SpacePriority {
  const { chain, replica } = ctx.identity;
  const next = replica === null ? null : linkOf(chain, replica.epoch + 1);
  if (replica === null || next === null || !next.voters.includes(replica.self))
    return "replication";
  const ahead = next.voters.filter(
    (id) => !suspected(ctx, id) && (ctx.health.get(id)?.epoch ?? 0) >= next.epoch,
  );
  const end = boundary(next.settled);
  const executed = ctx.executed.frontier();
  const left = next.settled.frontier.reduce(
    (sum, [column, top]) => sum + Math.max(0, top - frontierSlot(executed, column)),
    0,
  );
  const isNeeded =
    ahead.length < thresholds(next.voters.length).slow && ids.every((id) => covers(end, id));
  return isNeeded && left <= ctx.limits.essentialBacklogMax ? "essential" : "replication";
}

/**
 * The records that each of the first instances touches, for as many instances as fit in one
 * transaction.
 */
function firstTouched(
  ctx: Context,
  instances: readonly CommittedInstance[],
): readonly (readonly RecordRef[])[] {
  const touched: (readonly RecordRef[])[] = [];
  let share = 0;
  for (const { id, value } of instances.slice(0, ctx.limits.executeRootsMax)) {
    const refs = touchedBy(id, value);
    touched.push(refs);
    share += shareOf(refs, ctx);
    if (share >= 1) break;
  }
  return touched;
}

/** Turns ids that ascend in each column into ranges without gaps. */
export function rangesOf(ids: readonly InstanceId[]): SlotRange[] {
  const ranges: { replica: ReplicaId; from: number; to: number }[] = [];
  for (const id of ids) {
    const last = ranges.at(-1);
    if (last !== undefined && last.replica === ownerOf(id) && last.to + 1 === slotOf(id)) last.to++;
    else ranges.push({ replica: ownerOf(id), from: slotOf(id), to: slotOf(id) });
  }
  return ranges;
}
