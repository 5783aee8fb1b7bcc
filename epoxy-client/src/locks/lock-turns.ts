/**
 * Lets the unordered waiters of one client take turns, so that a release wakes one of them and not
 * all. This only saves requests: the conditional write alone decides who holds a lock
 * (spec/LEASES.md step 19).
 */
import type { WireBytes } from "../core/bytes.ts";
import type { RequestError } from "../core/errors.ts";
import type { Transport } from "../transport/transport.ts";
import type { Wait } from "./lock-waits.ts";

/**
 * One call's place among the calls of its client with the same name and limit. Its first attempt
 * needs no turn.
 */
export type Turn = {
  /**
   * Call it after a failed attempt. It returns when this call has the turn or the wait is over, and
   * says whether it had to wait.
   */
  take(wait: Wait): Promise<boolean>;
  /**
   * Lets as many calls contend as there are free slots, so that a large semaphore is not filled one
   * slot at a time.
   */
  admit(freeSlots: number): void;
  /**
   * How long to wait before writing a key that has become free. It is 0 the first time: only a call
   * that has lost a race knows that it has rivals.
   */
  jitterMs(): number;
  /** Passes an error that this call waits out to the `onRetry` of the calls behind it. */
  report(error: RequestError): void;
  leave(): void;
};
export type TurnOf = (name: WireBytes, limit: number) => Turn;

/** `contenders` has between 1 and `contendersMax` calls whenever `queue` has any. */
type Group = {
  calls: number;
  contendersMax: number;
  readonly contenders: Set<symbol>;
  readonly queue: Queued[];
};
type Queued = { readonly call: symbol; wake(): void; report(error: RequestError): void };

/** Jitter against a thundering herd: all clients learn at the same moment that the lock is free. */
const spreadMs = 100;

export function createTurns(transport: Transport): TurnOf {
  const groups = new Map<string, Group>();
  return (name, limit) => {
    const id = JSON.stringify([name, limit]);
    const group = groups.get(id) ?? {
      calls: 0,
      contendersMax: 1,
      contenders: new Set(),
      queue: [],
    };
    groups.set(id, group);
    group.calls++;
    const { contenders, queue } = group;
    const call = Symbol();
    let races = 0;
    return {
      async take(wait) {
        group.contendersMax = 1;
        const hadTurn = contenders.delete(call);
        const mustWait = contenders.size > 0;
        if (mustWait) await untilWoken(transport, queue, { call, hadTurn }, wait);
        else contenders.add(call);
        return mustWait;
      },
      admit(freeSlots) {
        if (contenders.has(call)) wakeUpTo(group, freeSlots);
      },
      // One call contends for all, so its jitter is about the shortest that they would have drawn
      // separately.
      jitterMs: () =>
        races++ === 0 ? 0 : (transport.runtime.random() * spreadMs) / (1 + queue.length),
      report(error) {
        if (contenders.has(call)) for (const queued of [...queue]) queued.report(error);
      },
      leave() {
        if (contenders.delete(call)) wakeUpTo(group, group.contendersMax - 1);
        if (--group.calls === 0) groups.delete(id);
      },
    };
  };
}

function wakeUpTo(group: Group, contenders: number): void {
  group.contendersMax = Math.max(1, contenders);
  for (const { call, wake } of group.queue.splice(0, group.contendersMax - group.contenders.size)) {
    group.contenders.add(call);
    wake();
  }
}

/** @throws what the `onRetry` of the wait throws */
async function untilWoken(
  { runtime, closed }: Transport,
  queue: Queued[],
  { call, hadTurn }: { readonly call: symbol; readonly hadTurn: boolean },
  { ms, signals, onRetry }: Wait,
): Promise<void> {
  const woken = new AbortController();
  const thrown: unknown[] = [];
  const queued: Queued = {
    call,
    wake: () => woken.abort(),
    report(error) {
      try {
        onRetry?.(error);
      } catch (failure) {
        thrown.push(failure);
        woken.abort();
      }
    },
  };
  queue.splice(hadTurn ? 0 : queue.length, 0, queued);
  await runtime.sleep(ms, [...signals, closed, woken.signal]);
  if (queue.includes(queued)) queue.splice(queue.indexOf(queued), 1);
  if (thrown.length > 0) throw thrown[0];
}
