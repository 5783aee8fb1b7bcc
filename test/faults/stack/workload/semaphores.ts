/**
 * Semaphores and ordered locks: waiters that queue by themselves or through the servers, time out
 * and are aborted, beside clients that do not queue.
 */
import { createArrivals } from "./arrivals.ts";
import { type Holdings, lockChecked } from "./holdings.ts";
import { callRoute } from "./lock-route.ts";
import { type Actor, attempt, eventually, listing, shortTimeout } from "./work.ts";

/**
 * Three ordered clients, one unordered client and the callers of the route contend for `name`. The
 * unordered one sometimes wants a lock, or another limit. The route always acquires a lock.
 */
export function queuers(
  holdings: Holdings,
  name: string,
  commonLimit: number,
  { routeCallers = 1, holdsMs = [300, 1_000, 3_000] } = {},
): Actor {
  return async (work) => {
    const { stack, rng, stopped } = work;
    const arrivals = createArrivals(stack, name);
    const drawWaitMs = () => rng.pick([0, 2_000, undefined, undefined]);
    const hold = async (held, how: { startedMs; ordered; handOver; limit? }) => {
      holdings.acquired(name, held, { ...how, isBroken: false });
      if (how.ordered) arrivals.served(held.lease.id, held.token, how.startedMs);
      await work.rest(rng.pick(holdsMs));
    };
    const lane = async (ordered: boolean) => {
      const client = work.client();
      while (await work.rest(ordered ? 500 : 3_000)) {
        const startedMs = stack.runtime.nowMs();
        const limit = ordered
          ? commonLimit
          : rng.pick([commonLimit, commonLimit, 1, commonLimit + 1]);
        const options = {
          limit,
          ordered,
          waitMs: drawWaitMs(),
          ttlMs: rng.pick([3_000, 6_000]),
          signal: stopped,
          ...shortTimeout(work, 0.1),
        };
        const handOver = ordered && limit === 1 ? "client" : undefined;
        const how = { startedMs, limit, ordered, handOver };
        const tried = await attempt(
          lockChecked(stack, client, name, options, (held) => hold(held, how)),
        );
        stack.count(
          `${limit > 1 ? "semaphore" : "queue"}: ${tried.status === "ok" ? "acquired" : tried.error.code}`,
        );
      }
    };
    /** @param revoked the lease of a waiter that gave up, and whose revocation was acknowledged */
    const observe = async (revoked?: string) => {
      const startedMs = stack.runtime.nowMs();
      const status = await attempt(work.client().lockStatus(name));
      if (status.status !== "ok") return;
      const { holders, waiters } = status.value;
      arrivals.waiting(
        waiters.map(({ lease }) => lease),
        startedMs,
      );
      if ([...holders, ...waiters].some(({ lease }) => lease === revoked))
        stack.violation(`the revoked lease ${revoked} still holds ${name}, or waits for it`);
    };
    const routeLane = async () => {
      while (await work.rest(500)) {
        const handOver = rng.chance(0.85) ? "route" : undefined;
        await callRoute(work, {
          name,
          handOver: handOver !== undefined,
          waitMs: drawWaitMs(),
          hold: (held, startedMs) => hold(held, { startedMs, ordered: true, handOver }),
          onRevoked: observe,
        });
      }
    };
    const observer = async () => {
      while (await work.rest(800)) await observe();
    };
    const routeLanes = Array.from({ length: routeCallers }, routeLane);
    await Promise.all([lane(true), lane(true), lane(true), lane(false), observer(), ...routeLanes]);
    // Every lease is revoked or no longer renewed. Only a semaphore's marker has none.
    return async (client) => {
      const isFree = async () =>
        [...(await listing(stack, client, name)).values()].every(({ lease }) => !lease);
      if (!(await eventually(stack, isFree, 500)))
        stack.violation(`${name} still has a holder or a waiter, long after all callers have left`);
    };
  };
}
