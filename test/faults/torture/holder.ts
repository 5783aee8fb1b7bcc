/**
 * A process that keeps acquiring one lock: `holder.ts URL KEY TTL_MS`. It notifies its parent on
 * acquiring it, and while its lease is valid.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { createClient } from "../../../epoxy-client/src/client.ts";

/** `atMs`: by the clock of the machine, which all holders share. */
export type HolderReport = {
  readonly token: number;
  readonly atMs: number;
  readonly isNew: boolean;
};

const [url = "", key = "", ttlMs] = process.argv.slice(2);
const client = createClient({ endpoints: [url] });
for (;;) {
  try {
    await client.lock(key, { ttlMs: Number(ttlMs) }, async ({ isValid, token }) => {
      for (let isNew = true; ; isNew = false) {
        // The time is taken first, so that it is one at which the lock was held.
        const atMs = Date.now();
        if (!isValid()) return;
        process.send?.({ token, atMs, isNew } satisfies HolderReport);
        await sleep(20);
      }
    });
  } catch {
    await sleep(100);
  }
}
