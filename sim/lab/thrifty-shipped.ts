/** Adapts the shipped owner's fast-path decision to the lab's integer ids. */
import { concludePreAccepts } from "../../protocol/owner.ts";
import { thresholds } from "../../protocol/quorum.ts";
import type { Deps, InstanceId, ReplicaId } from "../../protocol/types.ts";

/**
 * The dependencies of a fast-path commit after these replies, or null if there is none. The owner's
 * initial set is empty.
 */
export function ownerDeps(
  n: number,
  replies: readonly (readonly number[])[],
): readonly number[] | null {
  const deps = (ids: readonly number[]): Deps => ({
    floor: [],
    explicit: ids as readonly InstanceId[],
  });
  const oks = new Map<ReplicaId, Deps>([[1 as ReplicaId, deps([])]]);
  replies.forEach((reply, i) => {
    oks.set((i + 2) as ReplicaId, deps(reply));
  });
  const result = concludePreAccepts({
    thresholds: thresholds(n),
    initDeps: deps([]),
    oks,
    fastTimedOut: true,
    refused: new Set(),
  });
  return result.kind === "fast" ? [] : null;
}
