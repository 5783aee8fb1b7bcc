/**
 * The order among one client's calls for a name. Only its first calls can get the next turn, so
 * only they keep a request open, and many calls do not need as many connections.
 */
import type { WireBytes } from "../core/bytes.ts";

export type Place = {
  /** Records the call's position in the server's queue, which sorts by ticket and then by lease. */
  moveTo(ticket: number | undefined, lease: string): void;
  /** Whether fewer calls of this client than the limit are ahead. */
  isNext(): boolean;
  /** A signal that is aborted when an earlier call leaves, and this one is then among the first. */
  untilNext(): AbortSignal;
  leave(): void;
};
type Order = { readonly ticket: number; readonly lease: string };
/** A call without an order is neither ahead of another nor behind it. */
type Call = { order?: Order | undefined; woken?: AbortController; readonly limit: number };

/** @returns a function that adds a call */
export function createPlaces(): (name: WireBytes, limit: number) => Place {
  const byName = new Map<string, Set<Call>>();
  return (name, limit) => {
    const id = JSON.stringify(name);
    const call: Call = { limit };
    const calls = byName.get(id) ?? new Set();
    byName.set(id, calls.add(call));
    return {
      moveTo(ticket, lease) {
        const hasMoved = call.order !== undefined && call.order.ticket !== ticket;
        call.order = ticket === undefined ? undefined : { ticket, lease };
        if (hasMoved) wakeNext(calls);
      },
      isNext: () => isNext(call, calls),
      untilNext() {
        call.woken = new AbortController();
        return call.woken.signal;
      },
      leave() {
        calls.delete(call);
        if (calls.size === 0) byName.delete(id);
        wakeNext(calls);
      },
    };
  };
}

function wakeNext(calls: ReadonlySet<Call>): void {
  for (const call of calls) if (isNext(call, calls)) call.woken?.abort();
}

function isNext({ order, limit }: Call, calls: ReadonlySet<Call>): boolean {
  let ahead = 0;
  for (const other of calls)
    if (order && other.order && isBefore(other.order, order) && ++ahead >= limit) return false;
  return true;
}

function isBefore(a: Order, b: Order): boolean {
  return a.ticket < b.ticket || (a.ticket === b.ticket && a.lease < b.lease);
}
