/**
 * Long timeouts share one timer while they are young. Each request, quorum call and frame has a
 * timeout, and nearly all of them are cancelled within a round trip. Only one that outlives the
 * shared timer gets a timer of its own, so each still expires on time.
 */
import type { Clock } from "../proposals/ports.ts";

/** Longer than most round trips between regions. */
const SHARED_MS = 250;

type Timeout = { readonly dueMs: number; run: (() => void) | null; cancelOwn: (() => void) | null };

/**
 * @returns an `after` that is built on the given one. After a process pause, its young timeouts
 *   expire after other overdue timers
 */
export function shareTimeouts({
  after,
  monotonicMs,
}: Pick<Clock, "after" | "monotonicMs">): Clock["after"] {
  /** The timeouts since the shared timer was set. Cancelled ones have no `run`. */
  let young: Timeout[] = [];
  let pending = 0;
  let cancelShared = () => {};

  function setOwnTimers(): void {
    const nowMs = monotonicMs();
    // After a process pause many of these are overdue, and they expire in the order of their
    // deadlines.
    const left = young.filter(({ run }) => run !== null).sort((a, b) => a.dueMs - b.dueMs);
    young = [];
    pending = 0;
    for (const timeout of left)
      timeout.cancelOwn = after(
        Math.max(0, Math.ceil(timeout.dueMs - nowMs)),
        timeout.run as () => void,
      );
  }

  function cancel(timeout: Timeout): void {
    if (timeout.run === null) return;
    timeout.run = null;
    if (timeout.cancelOwn !== null) timeout.cancelOwn();
    else if (--pending === 0) {
      // An idle process must not be woken, or kept from exiting.
      cancelShared();
      young = [];
    }
  }

  return (ms, run) => {
    if (ms <= SHARED_MS) return after(ms, run);
    const timeout: Timeout = { dueMs: monotonicMs() + ms, run, cancelOwn: null };
    young.push(timeout);
    if (pending++ === 0) cancelShared = after(SHARED_MS, setOwnTimers);
    return () => cancel(timeout);
  };
}
