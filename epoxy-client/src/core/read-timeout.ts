/** Timeouts for incoming data that do not mistake a pause of this process for a silent server. */
import type { Runtime } from "./runtime.ts";

/**
 * Timers run before sockets are read, so after a pause the awaited data may have arrived already.
 * Resolves once it has been read.
 */
export function socketsRead(runtime: Runtime): Promise<void> {
  return new Promise((resolve) => runtime.atEndOfTurn(resolve));
}

/**
 * Runs `then` after `ms`, unless the returned function is called first.
 *
 * An overdue timer is extended by its delay, up to `ms`, because a suspended machine receives
 * nothing and may have to reconnect. It is extended only once, so that a process that is paused
 * again and again still detects a failure.
 */
export function startReadTimeout(runtime: Runtime, ms: number, then: () => void): () => void {
  const dueMs = runtime.nowMs() + ms;
  let isCancelled = false;
  const expire = () => runtime.atEndOfTurn(() => isCancelled || then());
  let cancelTimer = runtime.after(ms, () => {
    const overdueMs = Math.min(ms, runtime.nowMs() - dueMs);
    if (overdueMs < 1) expire();
    else cancelTimer = runtime.after(overdueMs, expire);
  });
  return () => {
    isCancelled = true;
    cancelTimer();
  };
}
