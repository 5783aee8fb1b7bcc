import { accessesConflict, footprints } from "../../protocol/conflict.ts";
import type { Footprint, InstanceId, Payload, View } from "../../protocol/types.ts";
import type { Context } from "../core/context.ts";

/**
 * Tracks contended keys, which several clients write at the same time. A command on such a key may need a second round trip, and waits
 * until the conflicting instances are executed. So it must not share an instance with commands that need neither. PROPOSAL 68.
 */
export type Contention = {
  /** Marks all keys of an instance that needed the slow path. Another datacenter writes at least one of them, but we do not know which. */
  mark(payload: Payload): void;
  /** The first footprint of the payload that was marked recently, or on which an unexecuted instance conflicts. Null if there is none. */
  firstContended(view: View, payload: Payload, self: InstanceId): Footprint | null;
};

export function createContention({ clock, limits, executed }: Pick<Context, "clock" | "limits" | "executed">): Contention {
  /** Until when each footprint counts as contended, by the monotonic clock. The oldest are first. */
  const contended = new Map<Footprint, number>();
  return {
    mark(payload) {
      const nowMs = clock.monotonicMs();
      for (const footprint of footprints(payload).keys()) {
        contended.delete(footprint);
        contended.set(footprint, nowMs + limits.contendedMs);
      }
      for (const [oldest, untilMs] of contended) {
        if (untilMs > nowMs && contended.size <= limits.contendedKeysMax) return;
        contended.delete(oldest);
      }
    },
    firstContended(view, payload, self) {
      const nowMs = clock.monotonicMs();
      for (const [footprint, access] of footprints(payload)) {
        if ((contended.get(footprint) ?? -Infinity) > nowMs) return footprint;
        const open = view
          .get("index", footprint)
          ?.entries.some((other) => other.id !== self && accessesConflict(access, other.access) && !executed.has(other.id));
        if (open === true) return footprint;
      }
      return null;
    },
  };
}
