/**
 * Gives each own instance its slot (PROPOSAL 9a). A submit advances the `slots` record in the
 * transaction that uses the slot, so no two processes get the same one, and none stays unused.
 */

import { assert } from "../../protocol/assert.ts";
import { frontierSlot } from "../../protocol/frontier.ts";
import { instanceId, slot } from "../../protocol/ids.ts";
import type { Epoch, InstanceId, Slot, Write } from "../../protocol/types.ts";
import type { Transaction } from "../ports.ts";

export type NextSlot = {
  readonly id: InstanceId;
  readonly epoch: Epoch;
  /** Takes the slot; to be written in the transaction that uses it. */
  readonly write: Write;
};

export function nextSlot(tx: Transaction): NextSlot {
  const replica = tx.get("replica", "");
  assert(replica !== null, "a slot was requested without an identity");
  // Every slot up to the executed prefix is decided, whichever process used it.
  const executed = frontierSlot(tx.get("progress", "")?.executed ?? [], replica.self);
  const next = Math.max(tx.get("slots", "")?.next ?? 1, executed + 1);
  return {
    id: instanceId(replica.self, next as Slot),
    epoch: replica.epoch,
    write: { kind: "slots", id: "", record: { next: slot(next + 1), epoch: replica.epoch } },
  };
}
