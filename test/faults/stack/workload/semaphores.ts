/**
 * Semaphores and ordered locks: waiters that queue, time out and are aborted, beside clients that
 * do not queue.
 */
import type { LockHandle } from "../../../../epoxy-client/src/client.ts";
import { createArrivals } from "./arrivals.ts";
import type { Holdings } from "./holdings.ts";
import { type Actor, attempt, shortTimeout } from "./work.ts";

/**
 * Three ordered clients and one unordered client contend for `name`. The unordered one sometimes
 * wants a lock, or another limit.
 */
export function queuers(holdings: Holdings, name: string, commonLimit: number): Actor {
  return async (work) => {
    const { stack, rng, stopped } = work;
    const arrivals = createArrivals(stack, name);
    const lane = async (ordered: boolean) => {
      const client = work.client();
      while (await work.rest(ordered ? 500 : 3_000)) {
        const startedMs = stack.runtime.nowMs();
        const limit = ordered
          ? commonLimit
          : rng.pick([commonLimit, commonLimit, 1, commonLimit + 1]);
        const waitMs = rng.pick([0, 2_000, undefined, undefined]);
        const options = {
          limit,
          ordered,
          waitMs,
          ttlMs: rng.pick([3_000, 6_000]),
          signal: stopped,
          ...shortTimeout(work, 0.1),
        };
        const hold = async (held: LockHandle) => {
          holdings.acquired(name, held, { startedMs, isBroken: false, limit });
          if (ordered) arrivals.served(held.lease.id, held.token, startedMs);
          await work.rest(rng.pick([300, 1_000, 3_000]));
        };
        const tried = await attempt(client.lock(name, options, hold));
        stack.count(
          `${limit > 1 ? "semaphore" : "queue"}: ${tried.status === "ok" ? "acquired" : tried.error.code}`,
        );
      }
    };
    const observe = async () => {
      while (await work.rest(800)) {
        const startedMs = stack.runtime.nowMs();
        const status = await attempt(work.client().lockStatus(name, { signal: stopped }));
        if (status.status === "ok")
          arrivals.waiting(
            status.value.waiters.map(({ lease }) => lease),
            startedMs,
          );
      }
    };
    await Promise.all([lane(true), lane(true), lane(true), lane(false), observe()]);
    return async () => {};
  };
}
