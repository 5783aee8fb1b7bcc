/** Anti-entropy: replicas exchange their executed frontiers in heartbeats, and each fetches the instances that it lacks. */

import { NO_DEPS } from "../../protocol/deps.ts";
import { epochOfAbandoned } from "../../protocol/epoch-fence.ts";
import { frontierSlot, maxFrontier } from "../../protocol/frontier.ts";
import { instanceId, ownerOf } from "../../protocol/ids.ts";
import type { CommittedInstance, SlotRange } from "../../protocol/messages.ts";
import type { Frontier, InstanceId, ReplicaId, Slot } from "../../protocol/types.ts";
import { instanceWeight } from "../../protocol/wire/weight.ts";
import { allOpen, type Context, suspected } from "../core/context.ts";
import { isReceivingSnapshot } from "../core/identity-cache.ts";
import { readInstances, undecided } from "../core/read-instances.ts";
import { within } from "../timers.ts";
import { commitPage, type Fetcher, isCommittedHere } from "./fetch.ts";

/** The committed instances in these ranges, as many as fit in one page. */
export async function committedIn(ctx: Context, ranges: readonly SlotRange[]): Promise<CommittedInstance[]> {
  const ids: InstanceId[] = [];
  for (const { replica, from, to } of ranges)
    for (let slot = from; slot <= to && ids.length < ctx.limits.pageEntriesMax; slot++) ids.push(instanceId(replica, slot as Slot));
  const page: CommittedInstance[] = [];
  let bytes = 0;
  for await (const [id, record] of readInstances(ctx, ids)) {
    if (record === null || record.phase !== "committed" || record.value === null) continue;
    const { epoch, value, deps } = record;
    bytes += instanceWeight(value, deps);
    if (page.length > 0 && bytes > ctx.limits.pageBytesMax) return page;
    page.push({ id, epoch, value, deps });
  }
  return page;
}

/**
 * Fetches missing instances from the peers. Only those that a peer had executed by its previous sync count as missing, since newer commits
 * may still be in flight.
 */
export async function catchUp(ctx: Context, fetcher: Fetcher): Promise<void> {
  ctx.readiness.tick();
  // Nothing that is fetched could be written to unverified storage.
  if (ctx.identity.replica === null || isReceivingSnapshot(ctx.identity.replica) || ctx.votingGuard.unverifiedStorage !== null) return;
  const walks = [...ctx.health.all].map(([peer, { previousSync }]) =>
    previousSync === null ? null : fetcher.unlessBusy(peer, () => fetchUpTo(ctx, fetcher, peer, previousSync.executed)),
  );
  // An unresponsive peer delays only its own pages.
  await within(ctx.clock, ctx.limits.catchUpEveryMs, Promise.all(walks));
}

/** Fetches what `peer` has executed up to `target` and is not committed here. Ends early if the peer has none of it or is unreachable. */
async function fetchUpTo(ctx: Context, fetcher: Fetcher, peer: ReplicaId, target: Frontier): Promise<void> {
  let emptyPages = 0;
  const { executed } = ctx.progress;
  // Only columns with something to fetch, which those of removed datacenters no longer have.
  const behind = target.filter(([replica, slot]) => slot > frontierSlot(executed, replica));
  const each = Math.ceil(ctx.limits.pageEntriesMax / Math.max(1, behind.length));
  // Stop once the peer is suspected. Each further page would take the full timeout, and other peers have the same instances.
  for (let done = 0; !ctx.stop.signal.aborted && !suspected(ctx, peer); done += each) {
    const part: InstanceId[] = [];
    // Takes all columns at the same height, because instances at the same height depend on each other.
    for (let next = done + 1; next <= done + each; next++)
      for (const [replica, slot] of behind) {
        const at = frontierSlot(executed, replica) + next;
        if (at <= slot) part.push(instanceId(replica, at as Slot));
      }
    if (part.length === 0) return;
    const fetched = await fetcher.fetchFrom(peer, await closeAbandoned(ctx, await missingOf(ctx, part)));
    // A peer may lack the first instances (a snapshot covered them, or the slots were unused) and have later ones. So try a few pages.
    if (fetched === "noReply" || (fetched === "nothing" && ++emptyPages >= ctx.limits.emptyPagesMax)) return;
  }
}

/** Commits what removed owners abandoned as Nops, since no member may have a record of it (RECONFIGURE 9a). @returns the other ids */
async function closeAbandoned(ctx: Context, missing: readonly InstanceId[]): Promise<readonly InstanceId[]> {
  const removed = ctx.identity.members?.removed ?? [];
  if (!missing.some((id) => removed.includes(ownerOf(id)))) return missing;
  const nops = missing.flatMap((id): CommittedInstance[] => {
    const epoch = epochOfAbandoned(ctx.identity.chain, removed, id);
    return epoch === null ? [] : [{ id, epoch, value: "nop", deps: NO_DEPS }];
  });
  await commitPage(ctx, nops);
  const closed = new Set(nops.map(({ id }) => id));
  return missing.filter((id) => !closed.has(id));
}

async function missingOf(ctx: Context, part: readonly InstanceId[]): Promise<readonly InstanceId[]> {
  const ids = part.filter((id) => !isCommittedHere(ctx, id));
  if (ids.length === 0) return [];
  // Most of them have no record here. The list of open instances shows that without reading each one.
  const open = new Set(await allOpen(ctx));
  const begun = new Set(
    await undecided(
      ctx,
      ids.filter((id) => open.has(id)),
    ),
  );
  return ids.filter((id) => !open.has(id) || begun.has(id));
}

/** How many instances this replica lacks that another replica has executed. */
export function lagBehind(ctx: Context): number {
  return Math.max(0, ...[...ctx.health.all.values()].map(({ sync }) => countAbove(ctx.progress.executed, sync?.executed ?? [])));
}

/** How many instances a peer is behind this replica. For a peer that is receiving a snapshot or has never synced, all retained ones. */
export function lagOf(ctx: Context, peer: ReplicaId): number {
  const { executed, globalFloor } = ctx.progress;
  const sync = ctx.health.get(peer)?.sync ?? null;
  // This process has just started, and knows nothing yet about an unreachable peer.
  if (sync === null && globalFloor.length === 0) return 0;
  return countAbove(maxFrontier([sync?.executed ?? [], globalFloor]), executed);
}

function countAbove(low: Frontier, high: Frontier): number {
  return high.reduce((sum, [column, slot]) => sum + Math.max(0, slot - frontierSlot(low, column)), 0);
}

/** Why clients should use another replica: commands here would wait for a large backlog. Null if the lag is small. */
export function farBehind(ctx: Context): string | null {
  const lag = lagBehind(ctx);
  if (lag > ctx.limits.lagMax) return lagProblem(lag);
  const backlog = ctx.readiness.knownBacklog();
  return backlog > ctx.limits.pageEntriesMax ? lagProblem(backlog) : null;
}

/** Why this process is not ready after an absence (PROPOSAL 71). Null once it has caught up. */
export function catchingUp(ctx: Context): string | null {
  const backlog = ctx.readiness.backlog();
  if (backlog === null) return "this datacenter was away and does not know yet what it missed: use another one";
  return backlog > 0 ? lagProblem(backlog) : null;
}

function lagProblem(instances: number): string {
  return `this datacenter was away and has yet to execute ${instances} instances: use another one`;
}

/** The highest slot of each column that any peer has executed. It shows which slots are missing here. */
export function highestKnown({ health }: Context): Frontier {
  return maxFrontier([...health.all.values()].map(({ sync }) => sync?.executed ?? []));
}
