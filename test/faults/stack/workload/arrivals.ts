/** The check of spec/LEASES.md L8 for one lock. A place in the queue is identified by its lease. */
import type { Stack } from "../stack.ts";

type Served = {
  readonly lease: string;
  readonly token: number;
  readonly startedMs: number;
  readonly atMs: number;
};

export function createArrivals(
  stack: Pick<Stack, "count" | "violation" | "runtime">,
  name: string,
) {
  /**
   * When each waiter was first seen in the queue. A call that starts later has arrived later,
   * whatever the tickets say.
   */
  const seenMs = new Map<string, number>();
  const served: Served[] = [];
  const isAhead = (lease: string, other: Served) =>
    (seenMs.get(lease) ?? Number.POSITIVE_INFINITY) < other.startedMs;
  const passedOver = (lease: string, { token }: Served) =>
    stack.violation(
      `the waiter for ${name} with the lease ${lease} was passed over by a later one, with the token ${token}`,
    );
  return {
    /** @param startedMs when the read began that found these waiters */
    waiting(leases: readonly string[], startedMs: number): void {
      for (const lease of leases) {
        // A resent request can leave a second entry, which is never served (step 24a).
        if (served.some((each) => each.lease === lease)) continue;
        if (!seenMs.has(lease)) seenMs.set(lease, stack.runtime.nowMs());
        for (const other of served)
          if (other.atMs < startedMs && isAhead(lease, other)) passedOver(lease, other);
      }
    },
    /** @param startedMs when the ordered call began that acquired the lock */
    served(lease: string, token: number, startedMs: number): void {
      const own = { lease, token, startedMs, atMs: stack.runtime.nowMs() };
      for (const other of served) {
        const [first, second] = isAhead(lease, other) ? [own, other] : [other, own];
        if (!isAhead(first.lease, second)) continue;
        if (first.token > second.token) passedOver(first.lease, second);
      }
      if (seenMs.has(lease)) stack.count("queue: served after waiting");
      served.push(own);
    },
  };
}
