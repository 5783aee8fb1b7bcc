/** Async generators that their consumer can end while they wait. */
import { onAbort } from "./waiting.ts";

/**
 * A generator queues `return()` and `throw()` behind a pending `next()`, which may wait for ever.
 * Stream adapters such as `Readable.from` end an iterator with these calls, so both first abort the
 * controller that `start` gets. The generator must then return without an error.
 */
export function interruptible<T>(
  start: (ending: AbortController) => AsyncGenerator<T>,
): AsyncGenerator<T> {
  const ending = new AbortController();
  const generator = start(ending);
  for (const name of ["return", "throw"] as const) {
    const queue = generator[name].bind(generator);
    generator[name] = (value: unknown) => {
      ending.abort();
      return queue(value);
    };
  }
  return generator;
}

/**
 * Aborts the controller with the signal, until the returned function is called. `AbortSignal.any`
 * holds its sources only weakly, so a timeout signal without another reference would never fire.
 */
export function forwardAbort(signal: AbortSignal | undefined, to: AbortController): () => void {
  if (signal === undefined) return () => {};
  const abort = () => to.abort(signal.reason);
  if (signal.aborted) abort();
  return onAbort(signal, abort);
}
