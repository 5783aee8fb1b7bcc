/**
 * Default locks, ordered locks and semaphores on one name, with waiters that time out, are aborted
 * and die.
 */
import { type Call, createArrivals, ownerOf } from "./arrivals.ts";
import { type Holdings, lockChecked } from "./holdings.ts";
import { callRoute } from "./lock-route.ts";
import { type Actor, attempt, eventually, listing, shortTimeout } from "./work.ts";

/**
 * Four clients and the callers of the route contend for `name`, and each call is ordered or not.
 * One client sometimes wants a lock or another limit, and so does the route.
 */
export function queuers(
  holdings: Holdings,
  name: string,
  commonLimit: number,
  { routeCallers = 1, holdsMs = [300, 1_000, 3_000], orderedShare = 0.6 } = {},
): Actor {
  return async (work) => {
    const { stack, rng, stopped } = work;
    const arrivals = createArrivals(stack, name);
    const drawCall = (limits: readonly number[]): Call => ({
      limit: rng.pick(limits),
      ordered: rng.chance(orderedShare),
      waitMs: rng.pick([0, 2_000, undefined, undefined]),
    });
    const hold = async (held, call: Call, startedMs: number, handOver?: "client" | "route") => {
      holdings.acquired(name, held, { startedMs, limit: call.limit, handOver, isBroken: false });
      arrivals.served(held.lease.id, held.token, call, startedMs);
      await work.rest(rng.pick(holdsMs));
    };
    const lane = async (restMs: number, limits: readonly number[]) => {
      const client = work.client();
      while (await work.rest(restMs)) {
        const startedMs = stack.runtime.nowMs();
        const call = drawCall(limits);
        const options = {
          ...call,
          owner: ownerOf(call),
          ttlMs: rng.pick([3_000, 6_000]),
          signal: stopped,
          ...shortTimeout(work, 0.1),
        };
        const handOver = call.ordered && call.limit === 1 ? "client" : undefined;
        const tried = await attempt(
          lockChecked(stack, client, name, options, async (held) => {
            await hold(held, call, startedMs, handOver);
            if (rng.chance(0.5)) await holdings.guard(name, held, client);
          }),
        );
        const kind = `${call.ordered ? "ordered" : "default"} ${call.limit > 1 ? "semaphore" : "lock"}`;
        stack.count(`${kind}: ${tried.status === "ok" ? "acquired" : tried.error.code}`);
      }
    };
    /** @param revoked the lease of a waiter that gave up, and whose revocation was acknowledged */
    const observe = async (revoked?: string) => {
      const startedMs = stack.runtime.nowMs();
      const status = await attempt(work.client().lockStatus(name));
      if (status.status !== "ok") return;
      const { holders, waiters } = status.value;
      arrivals.waiting(waiters, startedMs);
      if ([...holders, ...waiters].some(({ lease }) => lease === revoked))
        stack.violation(`the revoked lease ${revoked} still holds ${name}, or waits for it`);
    };
    const routeLane = async () => {
      while (await work.rest(500)) {
        const call = drawCall([1, commonLimit]);
        const handOver = call.ordered && call.limit === 1 && rng.chance(0.85) ? "route" : undefined;
        await callRoute(work, {
          ...call,
          name,
          handOver: handOver !== undefined,
          hold: (held, startedMs) => hold(held, call, startedMs, handOver),
          onRevoked: observe,
        });
      }
    };
    const observer = async () => {
      while (await work.rest(800)) await observe();
    };
    const routeLanes = Array.from({ length: routeCallers }, routeLane);
    await Promise.all([
      ...Array.from({ length: 3 }, () => lane(500, [commonLimit])),
      lane(3_000, [commonLimit, commonLimit, 1, commonLimit + 1]),
      observer(),
      ...routeLanes,
    ]);
    // Every lease is revoked or no longer renewed. Only a semaphore's marker has none.
    return async (client) => {
      const isFree = async () =>
        [...(await listing(stack, client, name)).values()].every(({ lease }) => !lease);
      if (!(await eventually(stack, isFree, 500)))
        stack.violation(`${name} still has a holder or a waiter, long after all callers have left`);
    };
  };
}
