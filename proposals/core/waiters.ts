import type { InstanceId } from "../../protocol/types.ts";
import type { Ports } from "../ports.ts";
import type { Stop } from "../stop.ts";
import { type Failures, stopOrLog } from "./failures.ts";

/**
 * Requests that wait until an instance is executed. If this process executes it, execution calls
 * `wake`. If another process of this replica does, only the store shows it. One loop polls the
 * store for all waiters, because after an outage reads wait for hundreds of instances.
 */
export type Waiters = {
  /**
   * Resolves once `id` may have been executed or committed as a Nop, after `ms`, or when the
   * replica stops.
   */
  wait(id: InstanceId, ms: number): Promise<void>;
  /**
   * Resolves on `wake(id)` or after `ms`. It starts no polling, so it is for callers that read the
   * store themselves.
   */
  waitWithoutPolling(id: InstanceId, ms: number): Promise<void>;
  wake(id: InstanceId): void;
  has(id: InstanceId): boolean;
};

type Dependencies = Pick<Ports, "clock" | "limits"> &
  Failures & {
    readonly stop: Stop;
    /** Reads these instances from the store, and calls `wake` for those that are executed. */
    readonly poll: (ids: readonly InstanceId[]) => Promise<unknown>;
  };

export function createWaiters({ clock, limits, stop, poll, ...failures }: Dependencies): Waiters {
  const waiters = new Map<InstanceId, Set<() => void>>();
  let isPolling = false;

  function wake(id: InstanceId): void {
    const waiting = waiters.get(id);
    if (waiting === undefined) return;
    waiters.delete(id);
    for (const resume of waiting) resume();
  }

  function waitWithoutPolling(id: InstanceId, ms: number): Promise<void> {
    return new Promise((resolve) => {
      const waiting = waiters.get(id) ?? new Set();
      waiters.set(id, waiting);
      const cancel = clock.after(ms, () => {
        waiting.delete(woken);
        if (waiting.size === 0 && waiters.get(id) === waiting) waiters.delete(id);
        resolve();
      });
      const woken = () => {
        cancel();
        resolve();
      };
      waiting.add(woken);
    });
  }

  async function pollWhileWaiting(): Promise<void> {
    isPolling = true;
    for (
      let ids = [...waiters.keys()];
      ids.length > 0 && !stop.signal.aborted;
      ids = [...waiters.keys()]
    ) {
      await clock.sleep(limits.outcomePollMs, stop.signal);
      // If the store is unreachable, the next round retries.
      await poll(ids.filter((id) => waiters.has(id))).catch(
        stopOrLog(failures, "the store could not be polled for outcomes"),
      );
    }
    isPolling = false;
    for (const id of [...waiters.keys()]) wake(id);
  }

  return {
    wait(id, ms) {
      const woken = waitWithoutPolling(id, ms);
      if (!isPolling) void pollWhileWaiting();
      return woken;
    },
    waitWithoutPolling,
    wake,
    has: (id) => waiters.has(id),
  };
}
