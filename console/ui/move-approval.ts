/** What the preview of a move has shown. The move does no more than that. */
import { isSkipped, type Move, type Step } from "../../admin/bulk/move-plan.ts";
import { mayBeHeld } from "../../epoxy-client/src/kv/ttl.ts";
import { binaryOf } from "../core/bytes.ts";
import { Locks } from "./lock-warning.tsx";

export type Approval = {
  readonly locks: Locks;
  add(step: Step): void;
  /** A source may have a newer value, since moving that loses nothing. */
  covers(step: Step): boolean;
};

export function createApproval({ isCopy }: Pick<Move, "isCopy">): Approval {
  const locks = new Locks();
  /** By source: the version of the destination that it overwrites, and the lease of its holder. */
  const shown = new Map<string, { overwrites: number | null; lease: string | undefined }>();
  const heldLeaseOf = ({ source: { lease } }: Step) => (mayBeHeld(lease) ? lease : undefined);
  return {
    locks,
    add(step) {
      const { source, to, outcome, version, destinationLease } = step;
      if (isSkipped(outcome)) return;
      const overwrites = outcome === "overwrite" ? version : null;
      shown.set(binaryOf(source.key), { overwrites, lease: heldLeaseOf(step) });
      if (!isCopy && mayBeHeld(source.lease)) locks.add(source.key);
      if (overwrites !== null && mayBeHeld(destinationLease)) locks.add(to);
    },
    covers(step) {
      const before = shown.get(binaryOf(step.source.key));
      if (before === undefined || before.lease !== heldLeaseOf(step)) return false;
      return step.outcome !== "overwrite" || step.version === before.overwrites;
    },
  };
}
