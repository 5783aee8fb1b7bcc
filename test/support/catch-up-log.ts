/**
 * The log of two datacenters that write without the third. Instances are made on demand, so that a
 * long log takes little memory.
 */
import { makeDeps } from "../../protocol/deps.ts";
import { frontierOf, frontierSlot } from "../../protocol/frontier.ts";
import { instanceId } from "../../protocol/ids.ts";
import type { CommittedInstance, SlotRange } from "../../protocol/messages.ts";
import type { Epoch, Frontier, InstanceId, Key, ReplicaId, Slot } from "../../protocol/types.ts";

/** The instances in flight: a floor is this far behind its instance. */
const IN_FLIGHT = 14;
const VALUE = new Uint8Array(16);

export type Workload = {
  /** The share of the instances that the first owner has, above 0 and below 1. */
  readonly share: number;
  /** Whether all instances write one key. Otherwise each writes a new one. */
  readonly isHot: boolean;
};

export type Log = {
  /** The frontier of the first `length` instances. */
  frontier(length: number): Frontier;
  at(index: number): CommittedInstance;
  inRange(range: SlotRange, length: number): CommittedInstance[];
};

type Start = {
  readonly owners: readonly [ReplicaId, ReplicaId];
  readonly executed: Frontier;
  readonly epochAt: (index: number) => Epoch;
};

export function createLog({ share, isHot }: Workload, { owners, executed, epochAt }: Start): Log {
  const topOf = (owner: ReplicaId, length: number): Slot => {
    const first = Math.floor(length * share);
    return (frontierSlot(executed, owner) + (owner === owners[0] ? first : length - first)) as Slot;
  };
  const frontier = (length: number): Frontier =>
    frontierOf(
      new Map([...executed, ...owners.map((owner) => [owner, topOf(owner, length)] as const)]),
    );
  const idAt = (index: number): InstanceId => {
    const owner = topOf(owners[0], index + 1) > topOf(owners[0], index) ? owners[0] : owners[1];
    return instanceId(owner, topOf(owner, index + 1));
  };
  const at = (index: number): CommittedInstance => {
    const settled = Math.max(0, index - IN_FLIGHT);
    const conflicts = isHot
      ? Array.from({ length: index - settled }, (_, i) => idAt(settled + i))
      : [];
    // Ascending keys, because the in-memory store inserts into a sorted array.
    const key = (isHot ? "hot" : String(index).padStart(9, "0")) as Key;
    const value = {
      seq: index,
      entries: [{ commands: [{ kind: "set", key, value: VALUE } as const], idempotency: null }],
    };
    return {
      id: idAt(index),
      epoch: epochAt(index),
      value,
      deps: makeDeps(frontier(settled), conflicts),
    };
  };
  const indexOf = (owner: ReplicaId, slot: number, length: number): number => {
    let low = 0;
    let high = length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (topOf(owner, middle + 1) < slot) low = middle + 1;
      else high = middle;
    }
    return low;
  };
  return {
    frontier,
    at,
    inRange: ({ replica, from, to }, length) =>
      Array.from({ length: Math.min(to, topOf(replica, length)) - from + 1 }, (_, i) =>
        at(indexOf(replica, from + i, length)),
      ),
  };
}
