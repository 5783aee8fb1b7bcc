/** The local path of reads with a bounded age (PROPOSAL 61c). Where it returns null, the read must be linearizable instead. */
import { emptyKeyState } from "../../protocol/state-machine.ts";
import type { Key, KeyState, Records } from "../../protocol/types.ts";
import type { ListInput, ListPage, Throttle } from "../api.ts";
import type { Context } from "../core/context.ts";
import { within } from "../timers.ts";
import { readFilledPage } from "./list.ts";
import type { Barrier, PeriodicBarrier } from "./periodic-barrier.ts";
import { storeTimeout, unthrottled } from "./read.ts";

/** A result from the store, and the config chain as of the same moment or a later one. */
type Local<T> = { readonly result: T; readonly chain: Records["chain"] | null | undefined };

export type BoundedReader = {
  readIfFresh(key: Key, maxAgeMs: number, timeoutMs: number, throttle?: Throttle): Promise<KeyState | null>;
  listIfFresh(input: Omit<ListInput, "read">, maxAgeMs: number): Promise<ListPage | null>;
};

export function createBoundedReader(ctx: Context, barriers: PeriodicBarrier): BoundedReader {
  const { store, clock, meter } = ctx;

  async function ifFresh<T>(maxAgeMs: number, timeoutMs: number, read: () => Promise<Local<T>>): Promise<T | null> {
    const barrier = barriers.youngerThan(maxAgeMs);
    let result: T | null = null;
    if (barrier !== null && !wasSuspendedSince(ctx, barrier)) {
      const local = await within(clock, timeoutMs, read());
      if (local === null) throw storeTimeout();
      // Checked again after the read, since the store may have gone back to older data meanwhile.
      if (!wasSuspendedSince(ctx, barrier) && local.chain?.links.at(-1)?.epoch === barrier.epoch) result = local.result;
    }
    meter.count("epoxy_bounded_reads_total", { read: result === null ? "linearizable" : "local" });
    return result;
  }

  return {
    readIfFresh: (key, maxAgeMs, timeoutMs, throttle = unthrottled) =>
      ifFresh(maxAgeMs, timeoutMs, async () => {
        let chain: Local<KeyState>["chain"];
        const result = await throttle(async () => {
          const [[state], chains] = await Promise.all([store.read("value", [key]), store.read("chain", [""])]);
          [chain] = chains;
          return state ?? emptyKeyState;
        });
        return { result, chain };
      }),
    listIfFresh: (input, maxAgeMs) =>
      ifFresh(maxAgeMs, input.timeoutMs, async () => {
        const result = await readFilledPage(ctx, input);
        const [chain] = await store.read("chain", [""]);
        return { result, chain };
      }),
  };
}

function wasSuspendedSince({ votingGuard }: Context, barrier: Barrier): boolean {
  return votingGuard.suspensions !== barrier.suspensions || votingGuard.suspension() !== null;
}
