/** Keeps hedging from taking local reads back in time (spec/CLIENT.md step 7a). */
import { RequestError } from "../core/errors.ts";
import { onAbort } from "../core/waiting.ts";
import type { Call } from "./outcome.ts";
import { call, type Transport } from "./transport.ts";

/**
 * As `call`, but a local read is tried linearizably first while its datacenter may lack what this
 * client has seen elsewhere.
 */
export function callMonotonic<T>(transport: Transport, what: Call<T>): Promise<T> {
  const { linearizable, maxAttempts, timeoutMs = transport.timeoutMs } = what;
  const canUpgrade =
    linearizable !== undefined &&
    maxAttempts === undefined &&
    Number.isFinite(timeoutMs) &&
    timeoutMs > 0;
  if (!canUpgrade || what.signal?.aborted === true || !transport.endpoints.mayLocalReadsLag())
    return call(transport, what);
  return readUpgraded(transport, what, linearizable(), timeoutMs);
}

/** A local read must succeed without a quorum, so it keeps half of the timeout. */
async function readUpgraded<T>(
  transport: Transport,
  local: Call<T>,
  linearizable: Call<T>,
  timeoutMs: number,
): Promise<T> {
  const { runtime } = transport;
  const elapsedMs = runtime.stopwatch();
  const stopping = new AbortController();
  const stop = (): void => stopping.abort();
  // A short timeout would end in `noQuorum`, which demotes a healthy endpoint. An abort does not.
  const cancelTimer = runtime.after(timeoutMs / 2, stop);
  const unsubscribe = local.signal === undefined ? undefined : onAbort(local.signal, stop);
  try {
    return await call(
      { ...transport, maxAttempts: 1 },
      { ...linearizable, signal: stopping.signal },
    );
  } catch (error) {
    if (!(error instanceof RequestError)) throw error;
  } finally {
    cancelTimer();
    unsubscribe?.();
  }
  return call(transport, { ...local, timeoutMs: Math.max(timeoutMs / 2, timeoutMs - elapsedMs()) });
}
