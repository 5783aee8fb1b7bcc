/**
 * Gives each own instance its slot (PROPOSAL 9a). A submit takes its slot by advancing the `slots`
 * record in the same transaction, so no two processes get the same one. A busy process takes a
 * block, and holds the rest in memory once that transaction is durable.
 *
 * A held slot is used in the epoch in which it was taken, or never. Gaps left by unused slots, as
 * after a crash, are recovered as Nops.
 */

import { assert } from "../../protocol/assert.ts";
import { frontierSlot } from "../../protocol/frontier.ts";
import { instanceId, slot, slotOf } from "../../protocol/ids.ts";
import type { Epoch, InstanceId, Slot, Write } from "../../protocol/types.ts";
import type { Context } from "../core/context.ts";
import type { Transaction } from "../ports.ts";

/** A slot, and the epoch that it may be used in. */
export type UsableSlot = {
  readonly id: InstanceId;
  readonly epoch: Epoch;
  /**
   * Takes the slot; to be written in the transaction that uses it. null: this process holds the
   * slot already.
   */
  readonly write: Write | null;
  /** Further slots that the same write takes. */
  readonly more: readonly Slot[];
};

export type Slots = {
  /** A slot that this process holds. Null if it holds none, and must `take` one. */
  nextHeld(): UsableSlot | null;
  /**
   * The next slot. A block has as many as this process used in the last tenth of a second, so a
   * busy process does not race the other processes of its replica for each slot. An idle process
   * holds none, because the other replicas must recover each unused slot as a Nop.
   */
  take(tx: Transaction, size: "one" | "block"): UsableSlot;
  /** Returns an unused slot from `nextHeld`. */
  putBack(unused: UsableSlot): void;
  /** Called once the instance in the slot is durable. */
  markUsed(used: UsableSlot): void;
  /**
   * Called when a recovery has turned a held slot into a Nop. The same may have happened to the
   * other held slots.
   */
  discardHeld(): void;
};

export function createSlots({
  clock,
  limits,
  identity,
}: Pick<Context, "clock" | "limits" | "identity">): Slots {
  /**
   * Slots that this process holds and has not used. They may be used only in the epoch in which
   * they were taken.
   */
  let held: Slot[] = [];
  let heldEpoch = 0 as Epoch;
  /** When the latest slots were used, by the monotonic clock. */
  const usedMs: number[] = [];
  return {
    nextHeld() {
      const { replica } = identity;
      if (replica === null || heldEpoch !== replica.epoch) return null;
      const next = held.shift();
      return next === undefined
        ? null
        : { id: instanceId(replica.self, next), epoch: heldEpoch, write: null, more: [] };
    },
    take(tx, size) {
      const sinceMs = clock.monotonicMs() - 100;
      while (usedMs.length > 0 && (usedMs[0] as number) < sinceMs) usedMs.shift();
      const count = size === "one" ? 1 : Math.max(1, Math.min(limits.slotBlock, usedMs.length));
      const replica = tx.get("replica", "");
      assert(replica !== null, "a slot was requested without an identity");
      // Every slot up to the executed prefix is decided, whichever process used it.
      const executed = frontierSlot(tx.get("progress", "")?.executed ?? [], replica.self);
      const next = Math.max(tx.get("slots", "")?.next ?? 1, executed + 1);
      return {
        id: instanceId(replica.self, next as Slot),
        epoch: replica.epoch,
        write: {
          kind: "slots",
          id: "",
          record: { next: slot(next + count), epoch: replica.epoch },
        },
        more: Array.from({ length: count - 1 }, (_, i) => (next + 1 + i) as Slot),
      };
    },
    putBack({ id, epoch }) {
      if (epoch === heldEpoch) held.unshift(slotOf(id));
    },
    markUsed({ epoch, more }) {
      usedMs.push(clock.monotonicMs());
      if (more.length === 0) return;
      if (heldEpoch !== epoch) held = [];
      heldEpoch = epoch;
      held.push(...more);
    },
    discardHeld() {
      held = [];
    },
  };
}
