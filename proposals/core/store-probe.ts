/** Tells a failure of this replica's store from the loss of a quorum. */
import { StoreInDoubt } from "../ports.ts";
import { within } from "../timers.ts";
import type { Context } from "./context.ts";
import { hasStatus } from "./status.ts";

/** After a read times out, the store gets this long to prove that it is responsive. */
export const STORE_PROBE_MS = 200;

/**
 * A replica whose store fails sends no heartbeats, and so seems to have lost its quorum. Call this
 * before reporting noQuorum.
 *
 * @throws EpoxyError the store's own error, which has the cause and the remedy
 */
export async function throwIfStoreFails(ctx: Context): Promise<void> {
  if (!hasStatus(ctx, "storeUnreachable")) return;
  await within(ctx.clock, STORE_PROBE_MS, ctx.store.read("replica", [""])).catch(
    (error: unknown) => {
      // The request itself has sent nothing, so its outcome is not in doubt.
      if (!(error instanceof StoreInDoubt)) throw error;
    },
  );
}
