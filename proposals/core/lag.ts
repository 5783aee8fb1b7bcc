/** How far this replica and its peers are behind each other, by their last heartbeats. */

import { frontierSlot, maxFrontier } from "../../protocol/frontier.ts";
import type { Frontier, ReplicaId } from "../../protocol/types.ts";
import type { Context } from "./context.ts";

/** How many instances this replica lacks that another replica has executed. */
export function lagBehind(ctx: Context): number {
  return Math.max(
    0,
    ...[...ctx.health.all.values()].map(({ sync }) =>
      countAbove(ctx.progress.executed, sync?.executed ?? []),
    ),
  );
}

/**
 * How many instances a peer is behind this replica. For a peer that is receiving a snapshot or has
 * never synced, all retained ones.
 */
export function lagOf(ctx: Context, peer: ReplicaId): number {
  const { executed, globalFloor } = ctx.progress;
  const sync = ctx.health.get(peer)?.sync ?? null;
  // This process has just started, and knows nothing yet about an unreachable peer.
  if (sync === null && globalFloor.length === 0) return 0;
  return countAbove(maxFrontier([sync?.executed ?? [], globalFloor]), executed);
}

export function countAbove(low: Frontier, high: Frontier): number {
  return high.reduce(
    (sum, [column, slot]) => sum + Math.max(0, slot - frontierSlot(low, column)),
    0,
  );
}

/**
 * The highest slot of each column that any peer has executed. It shows which slots are missing
 * here.
 */
export function highestKnown({ health }: Context): Frontier {
  return maxFrontier([...health.all.values()].map(({ sync }) => sync?.executed ?? []));
}
