/**
 * Tracks contended keys, which several clients write at the same time. A command on such a key may
 * need a second round trip, and waits until the conflicting instances are executed. So it must not
 * share an instance with commands that need neither (LATENCY 68).
 */
import { accessesConflict, footprints, isBucketFootprint } from "../../protocol/conflict.ts";
import { sameDeps } from "../../protocol/deps.ts";
import type { Access, Deps, Footprint, InstanceId, Payload, View } from "../../protocol/types.ts";
import type { Context } from "../core/context.ts";
import { evictOldest } from "../core/expiry.ts";

export type Conflicts = {
  /**
   * The footprints on which an unexecuted instance conflicts, or which recently caused a slow path.
   */
  readonly contended: readonly Footprint[];
  /**
   * For each other footprint, the recent slow instance that touched it. The conflict of that
   * instance may be unknown here.
   */
  readonly slowInstances: readonly InstanceId[];
};

export type Contention = {
  /** Records that an own instance takes the slow path with `slowDeps`. */
  mark(
    own: { readonly id: InstanceId; readonly payload: Payload; readonly deps: Deps },
    slowDeps: Deps,
  ): void;
  /** Null if the payload can expect the fast path. */
  conflictsOf(view: View, payload: Payload, self: InstanceId): Conflicts | null;
};

/** The latest slow instance on a footprint. Times are by the monotonic clock. */
type Mark = {
  readonly id: InstanceId;
  /**
   * The dependencies that the voters added. Their replies do not say on which footprint, but its
   * index does once they arrive here.
   */
  readonly causes: ReadonlySet<InstanceId>;
  readonly untilMs: number;
  /** Remembered, because the index drops a cause soon after its execution. */
  contendedUntilMs: number;
};

export function createContention({
  clock,
  limits,
  executed,
}: Pick<Context, "clock" | "limits" | "executed">): Contention {
  /** The oldest are first. */
  const marks = new Map<Footprint, Mark>();

  return {
    mark({ id, payload, deps }, slowDeps) {
      // Without a new dependency, the slow path is due to a late voter.
      if (sameDeps(deps, slowDeps)) return;
      const nowMs = clock.monotonicMs();
      const causes = new Set(slowDeps.explicit);
      for (const known of deps.explicit) causes.delete(known);
      for (const footprint of footprints(payload).keys()) {
        const contendedUntilMs = marks.get(footprint)?.contendedUntilMs ?? -Infinity;
        marks.delete(footprint);
        marks.set(footprint, { id, causes, untilMs: nowMs + limits.contendedMs, contendedUntilMs });
      }
      evictOldest(marks, nowMs, limits.contendedKeysMax);
    },
    conflictsOf(view, payload, self) {
      const nowMs = clock.monotonicMs();
      const contended: Footprint[] = [];
      const slowInstances: InstanceId[] = [];
      const isOpen = (id: InstanceId) => id !== self && !executed.has(id);
      for (const [footprint, access] of footprints(payload)) {
        // The bucket belongs to the instance, so a request has another one in each batch.
        if (access === "add" && isBucketFootprint(footprint)) continue;
        const mark = marks.get(footprint);
        const isMarked = mark !== undefined && mark.untilMs > nowMs;
        if (isMarked && hasConflict(view, footprint, access, (id) => mark.causes.has(id)))
          mark.contendedUntilMs = mark.untilMs;
        if (
          (isMarked && mark.contendedUntilMs > nowMs) ||
          hasConflict(view, footprint, access, isOpen)
        )
          contended.push(footprint);
        else if (isMarked) slowInstances.push(mark.id);
      }
      return contended.length + slowInstances.length === 0 ? null : { contended, slowInstances };
    },
  };
}

/** Whether the instance conflicts with the payload, according to the newest page of each index. */
export function conflictsWith(view: View, payload: Payload, instance: InstanceId): boolean {
  return [...footprints(payload)].some(([footprint, access]) =>
    hasConflict(view, footprint, access, (id) => id === instance),
  );
}

function hasConflict(
  view: View,
  footprint: Footprint,
  access: Access,
  matches: (id: InstanceId) => boolean,
): boolean {
  return (
    view
      .get("index", footprint)
      ?.entries.some((other) => accessesConflict(access, other.access) && matches(other.id)) ===
    true
  );
}

/**
 * Transactions on a few contended keys have many combinations of them, and their instances would
 * all depend on each other.
 */
const EXTRA_GROUPS_MAX = 4;

/**
 * Splits a batch into groups with equal conflicts, each in the order of the batch. The group
 * without conflicts is first.
 */
export function groupByConflicts<T>(
  batch: readonly T[],
  conflictsOf: (request: T) => Conflicts | null,
): T[][] {
  const conflicts = batch.map(conflictsOf);
  const groupByFirst = (count: number): T[][] => {
    const groups = new Map<string, T[]>([["[]", []]]);
    for (const [i, request] of batch.entries()) {
      const { contended = [], slowInstances = [] } = conflicts[i] ?? {};
      const name = JSON.stringify(
        (contended.length > 0 ? contended : slowInstances).slice(0, count).sort(),
      );
      const group = groups.get(name);
      if (group === undefined) groups.set(name, [request]);
      else group.push(request);
    }
    return [...groups.values()].filter((group) => group.length > 0);
  };
  const exact = groupByFirst(Infinity);
  const coarse = groupByFirst(1);
  return exact.length <= coarse.length + EXTRA_GROUPS_MAX ? exact : coarse;
}
