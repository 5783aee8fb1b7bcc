/**
 * The order in which one name is served (spec/LEASES.md L8): an ordered waiter is never passed by
 * an ordered call that began after it was seen in the queue. A place is identified by its lease.
 */
import type { Stack } from "../stack.ts";

export type Call = {
  readonly limit: number;
  readonly ordered: boolean;
  readonly waitMs: number | undefined;
};
type Waiter = { readonly lease: string; readonly limit: number; readonly seenMs: number };
type Served = {
  readonly lease: string;
  readonly token: number;
  readonly call: Call;
  readonly startedMs: number;
  readonly atMs: number;
};

/** The owner of a call, from which `lockStatus` shows what its waiter is promised. */
export const ownerOf = ({ limit, ordered, waitMs }: Call): string =>
  JSON.stringify({ limit, ordered, waitMs });

export function createArrivals(
  stack: Pick<Stack, "count" | "violation" | "runtime">,
  name: string,
) {
  const waiters = new Map<string, Waiter>();
  const served: Served[] = [];
  /** The waiters of a semaphore take its free slots in parallel, and so in any order. */
  const mustPrecede = (waiter: Waiter | undefined, { call, startedMs }: Served) =>
    waiter !== undefined &&
    waiter.seenMs < startedMs &&
    call.ordered &&
    (call.limit === 1 || call.limit !== waiter.limit);
  const passedOver = (lease: string, { token }: Served) =>
    stack.violation(
      `the waiter for ${name} with the lease ${lease} was passed over by a later one, with the token ${token}`,
    );
  return {
    /** @param startedMs when the read began that found these waiters */
    waiting(found: readonly { owner: string; lease: string }[], startedMs: number): void {
      for (const { owner, lease } of found) {
        const { limit, ordered, waitMs }: Call = JSON.parse(owner);
        // A server whose clock is ahead skips a waiter before its deadline.
        if (!ordered || waitMs !== undefined) continue;
        // A resent request can leave a second entry, which is never served.
        if (served.some((each) => each.lease === lease)) continue;
        if (!waiters.has(lease))
          waiters.set(lease, { lease, limit, seenMs: stack.runtime.nowMs() });
        for (const other of served)
          if (other.atMs < startedMs && mustPrecede(waiters.get(lease), other))
            passedOver(lease, other);
      }
    },
    /** @param startedMs when the call began that acquired the lock */
    served(lease: string, token: number, call: Call, startedMs: number): void {
      const own = { lease, token, call, startedMs, atMs: stack.runtime.nowMs() };
      for (const other of served) {
        const [first, second] = own.token < other.token ? [own, other] : [other, own];
        if (mustPrecede(waiters.get(second.lease), first)) passedOver(second.lease, first);
      }
      if (waiters.has(lease)) stack.count("queue: served after waiting");
      served.push(own);
    },
  };
}
