/**
 * The stored state of a learner's snapshot transfer. A learner submits nothing, so the state shares
 * the `slots` record: `next` holds the transfer's id, and `epoch` its page count.
 */
import { isReceivingSnapshot } from "../../protocol/chain.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { slot } from "../../protocol/ids.ts";
import type { Epoch } from "../../protocol/types.ts";
import type { Transaction } from "../ports.ts";

type TransferState = { readonly id: number; readonly pages: number };

/** Outside a transfer, `id` is the next free slot, and `pages` has no meaning. */
export function getTransfer(tx: Transaction): TransferState | null {
  const record = tx.get("slots", "");
  return record === null ? null : { id: record.next, pages: record.epoch };
}

function putTransfer(tx: Transaction, { id, pages }: TransferState): void {
  tx.put({ kind: "slots", id: "", record: { next: slot(id), epoch: pages as Epoch } });
}

/**
 * Allocates the id of a snapshot transfer: one of this replica's slots, which no instance ever
 * uses. It acts as a fencing token, so that late steps of an older transfer are ignored
 * (RECONFIGURE 3).
 */
export function allocateTransferId(tx: Transaction): number {
  const id = (getTransfer(tx)?.id ?? 1) + 1;
  putTransfer(tx, { id, pages: 0 });
  tx.put({ kind: "copied", id: "", record: null });
  return id;
}

/**
 * Counts the stored pages of the transfer, this one included. The final step uses the count to
 * detect that another process has stored more pages meanwhile.
 */
export function countPage(tx: Transaction, transferId: number): number {
  const pages = (getTransfer(tx)?.pages ?? 0) + 1;
  putTransfer(tx, { id: transferId, pages });
  return pages;
}

/** Fencing: only the newest transfer may write, and none once this replica executes on its own. */
export function assertCurrentTransfer(tx: Transaction, transferId: number): void {
  // The absence of the progress record alone proves nothing, since the store may have lost it.
  const isReceiving = isReceivingSnapshot(tx.get("replica", ""));
  if (isReceiving && tx.get("progress", "") === null && getTransfer(tx)?.id === transferId) return;
  throw new EpoxyError(
    "notReady",
    "another snapshot transfer has started or completed, so this one ends",
  );
}
