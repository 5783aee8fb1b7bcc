import { instanceId, ownerOf, slotOf } from "./ids.ts";
import type { Frontier, InstanceId, ReplicaId, Slot } from "./types.ts";

/** The slot of `replica`'s column; 0 if the frontier does not have that column. */
export function frontierSlot(frontier: Frontier, replica: ReplicaId): number {
  for (const column of frontier) if (column[0] === replica) return column[1];
  return 0;
}

export function covers(frontier: Frontier, id: InstanceId): boolean {
  return slotOf(id) <= frontierSlot(frontier, ownerOf(id));
}

/** Whether `high` covers every instance that `low` covers. */
export function frontierWithin(low: Frontier, high: Frontier): boolean {
  return low.every(([replica, slot]) => slot <= frontierSlot(high, replica));
}

export function sameFrontier(a: Frontier, b: Frontier): boolean {
  return (
    a.length === b.length &&
    a.every(([replica, slot], i) => replica === b[i]?.[0] && slot === b[i]?.[1])
  );
}

/** Covers what all of these frontiers cover. Without any frontier it is empty. */
export function minFrontier(frontiers: readonly Frontier[]): Frontier {
  const [first = [], ...rest] = frontiers;
  return frontierOf(
    first.map(([replica, slot]) => [
      replica,
      Math.min(slot, ...rest.map((f) => frontierSlot(f, replica))),
    ]),
  );
}

/** Covers what any of these frontiers covers. */
export function maxFrontier(frontiers: readonly Frontier[]): Frontier {
  // Usually one of them covers all others.
  const highest = frontiers.findLast((high) =>
    frontiers.every((low) => low === high || frontierWithin(low, high)),
  );
  if (highest !== undefined && isNormal(highest)) return highest;
  const slots = new Map<number, number>();
  for (const frontier of frontiers) {
    for (const [replica, slot] of frontier)
      slots.set(replica, Math.max(slot, slots.get(replica) ?? 0));
  }
  return frontierOf(slots);
}

/** The normal form: columns ascend, and columns with slot 0 are left out. */
export function frontierOf(slots: Iterable<readonly [number, number]>): Frontier {
  const columns: [ReplicaId, Slot][] = [];
  for (const [replica, slot] of slots)
    if (slot > 0) columns.push([replica as ReplicaId, slot as Slot]);
  return isNormal(columns) ? columns : columns.sort((a, b) => a[0] - b[0]);
}

function isNormal(frontier: Frontier): boolean {
  return frontier.every(
    (column, i) => column[1] > 0 && (i === 0 || column[0] > (frontier[i - 1]?.[0] as ReplicaId)),
  );
}

/** The highest instance of each column that the frontier covers. */
export function frontierIds(frontier: Frontier): InstanceId[] {
  return frontier.map(([replica, slot]) => instanceId(replica, slot));
}
