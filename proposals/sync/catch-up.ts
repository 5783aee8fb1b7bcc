/**
 * Anti-entropy: replicas exchange their executed frontiers in heartbeats, and each fetches the
 * instances that it lacks.
 */

import { linkOf } from "../../protocol/chain.ts";
import { NO_DEPS } from "../../protocol/deps.ts";
import { epochOfAbandoned } from "../../protocol/epoch-fence.ts";
import { frontierSlot, minFrontier } from "../../protocol/frontier.ts";
import { instanceId, ownerOf, slotOf } from "../../protocol/ids.ts";
import type { CommittedInstance, SlotRange } from "../../protocol/messages.ts";
import { boundary } from "../../protocol/settled.ts";
import { boundsLog } from "../../protocol/truncation.ts";
import type { Frontier, InstanceId, ReplicaId, Slot } from "../../protocol/types.ts";
import { instanceWeight } from "../../protocol/wire/weight.ts";
import { type Context, suspected } from "../core/context.ts";
import { countAbove } from "../core/lag.ts";
import { readInstances, undecided } from "../core/read-instances.ts";
import { hasStatus, permits } from "../core/status.ts";
import { within } from "../timers.ts";
import { commitPage, type Fetcher, isCommittedHere } from "./fetch.ts";

/** The committed instances in these ranges, as many as fit in one page. */
export async function committedIn(
  ctx: Context,
  ranges: readonly SlotRange[],
): Promise<CommittedInstance[]> {
  const ids: InstanceId[] = [];
  for (const { replica, from, to } of ranges)
    for (let slot = from; slot <= to && ids.length < ctx.limits.pageEntriesMax; slot++)
      ids.push(instanceId(replica, slot as Slot));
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
 * Fetches missing instances from the peers. Only those that a peer had executed by its previous
 * sync count as missing, since newer commits may still be in flight.
 */
export async function catchUp(ctx: Context, fetcher: Fetcher): Promise<void> {
  ctx.readiness.tick();
  if (!permits(ctx, "catchUp")) return;
  const walks = [...ctx.health.all].map(([peer, { previousSync }]) =>
    previousSync === null
      ? null
      : fetcher.unlessBusy(peer, () =>
          fetchUpTo(ctx, fetcher, peer, withinEpoch(ctx, previousSync.executed)),
        ),
  );
  // An unresponsive peer delays only its own pages.
  await within(ctx.clock, ctx.limits.catchUpEveryMs, Promise.all(walks));
}

/**
 * Instances of later epochs cannot execute yet, and would fill the store of a member that has to
 * resync anyway (TRUNCATION 8).
 */
function withinEpoch({ identity: { chain, replica } }: Context, target: Frontier): Frontier {
  const next = linkOf(chain, (replica?.epoch ?? 0) + 1);
  return next === null || !boundsLog(chain.at(-1))
    ? target
    : minFrontier([target, boundary(next.settled)]);
}

/**
 * Fetches what `peer` has executed up to `target` and is not committed here. Ends early if the peer
 * has none of it or is unreachable.
 */
async function fetchUpTo(
  ctx: Context,
  fetcher: Fetcher,
  peer: ReplicaId,
  target: Frontier,
): Promise<void> {
  let emptyPages = 0;
  const columns = target.map(
    ([replica, top]): Column => ({ replica, top, executed: 0, reached: 0, rewoundTo: -1 }),
  );
  // Stop once the peer is suspected. Each further page would take the full timeout, and other peers
  // have the same instances.
  while (!ctx.stop.signal.aborted && !suspected(ctx, peer) && permits(ctx, "maintainLog")) {
    for (const column of columns) followExecution(ctx, column, (id) => fetcher.isWanted(peer, id));
    const part = nextPart(columns, ctx.limits.pageEntriesMax);
    if (part.length === 0) return;
    const fetched = await fetcher.fetchFrom(
      peer,
      await closeAbandoned(ctx, await missingOf(ctx, part)),
    );
    // A peer may lack the first instances (a snapshot covered them, or the slots were unused) and
    // have later ones. So try a few pages.
    if (
      fetched === "noReply" ||
      (fetched === "nothing" && ++emptyPages >= ctx.limits.emptyPagesMax)
    )
      return;
  }
}

/**
 * The slots of one column in a catch-up: the last to fetch, the last that is executed here, and the
 * last that was taken for a page.
 */
type Column = {
  readonly replica: ReplicaId;
  readonly top: number;
  executed: number;
  reached: number;
  rewoundTo: number;
};

/**
 * Skips what is executed. Rewinds if execution waits for a slot of another peer's lost page, since
 * nothing after it could execute. That happens once for each slot, so that the walk ends
 * (LATENCY 70b).
 */
function followExecution(
  ctx: Context,
  column: Column,
  isWanted: (id: InstanceId) => boolean,
): void {
  const executed = frontierSlot(ctx.executed.frontier(), column.replica);
  const isLost =
    executed < column.reached &&
    executed > column.rewoundTo &&
    isWanted(instanceId(column.replica, (executed + 1) as Slot));
  if (isLost) column.rewoundTo = executed;
  column.reached = isLost ? executed : Math.max(column.reached, executed);
  column.executed = executed;
}

/**
 * Takes each slot from the column that is least ahead of its execution. Instances that are fetched
 * early would only wait (LATENCY 70a).
 */
function nextPart(columns: readonly Column[], count: number): InstanceId[] {
  const ahead = ({ reached, executed }: Column): number => reached - executed;
  const part: InstanceId[] = [];
  for (let left = columns; part.length < count; ) {
    left = left.filter(({ reached, top }) => reached < top);
    if (left.length === 0) break;
    const column = left.reduce((least, other) => (ahead(other) < ahead(least) ? other : least));
    part.push(instanceId(column.replica, ++column.reached as Slot));
  }
  return part;
}

/**
 * Commits what removed owners abandoned as Nops, since no member may have a record of it
 * (RECONFIGURE 9a).
 * @returns the other ids
 */
async function closeAbandoned(
  ctx: Context,
  missing: readonly InstanceId[],
): Promise<readonly InstanceId[]> {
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

async function missingOf(
  ctx: Context,
  part: readonly InstanceId[],
): Promise<readonly InstanceId[]> {
  const ids = part.filter((id) => !isCommittedHere(ctx, id));
  if (ids.length === 0) return [];
  // Most of them have no record here. The list of open instances shows that without reading each
  // one.
  const open = await openAmong(ctx, ids);
  const begun = new Set(
    await undecided(
      ctx,
      ids.filter((id) => open.has(id)),
    ),
  );
  return ids.filter((id) => !open.has(id) || begun.has(id));
}

/**
 * Includes those of `ids` that are open. The ids ascend in each column, and only their range is
 * listed.
 */
async function openAmong(
  ctx: Context,
  ids: readonly InstanceId[],
): Promise<ReadonlySet<InstanceId>> {
  const pages = [...new Set(ids.map(ownerOf))].map((owner) => {
    const slots = ids.filter((id) => ownerOf(id) === owner).map(slotOf);
    const after = (slots[0] as Slot) - 1;
    return ctx.store.openInstances(
      instanceId(owner, after as Slot),
      (slots.at(-1) as Slot) - after,
    );
  });
  return new Set((await Promise.all(pages)).flat());
}

/**
 * Whether a backlog is left to catch up on, and execution has advanced beyond `before`
 * (LATENCY 70c).
 */
export function isBacklogShrinking(ctx: Context, before: Frontier): boolean {
  return hasStatus(ctx, "lagging") && countAbove(before, ctx.executed.frontier()) > 0;
}
