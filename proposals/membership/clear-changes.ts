import type { Context } from "../core/context.ts";
import { assertCurrentTransfer } from "./transfer-state.ts";

/**
 * Empties the change stream before a snapshot transfer. No search reaches the changes from before a
 * snapshot. They would take the space that it needs, and their times would suggest that the stream
 * covers the outage.
 */
export async function clearChanges(
  { store }: Pick<Context, "store">,
  transferId: number,
): Promise<void> {
  const last = await store.lastChange();
  while (!(await store.isTrimmed(last)))
    await store.transact((tx) => {
      assertCurrentTransfer(tx, transferId);
      tx.append(null);
    });
}
