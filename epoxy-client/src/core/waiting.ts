/** Timers that a signal can end early. */

const callbacks = new WeakMap<AbortSignal, Set<() => void>>();
/** The longest time of a Node timer. A longer one would end at once. */
const timerMsMax = 2 ** 31 - 1;

/**
 * Runs `then` when the signal is aborted, unless the returned function was called before. All
 * callers share one listener on a signal, because services use one signal for many calls, and Node
 * warns about more than ten listeners.
 */
export function onAbort(signal: AbortSignal, then: () => void): () => void {
  const waiting = callbacks.get(signal) ?? new Set();
  if (!callbacks.has(signal)) {
    callbacks.set(signal, waiting);
    const runAll = () => {
      for (const each of [...waiting]) each();
    };
    signal.addEventListener("abort", runAll, { once: true });
  }
  waiting.add(then);
  return () => void waiting.delete(then);
}

/** `mayEnd`: the timer does not keep a Node process alive. */
type KeepAlive = "lives" | "mayEnd";
/** Starts a timer, and returns the function that cancels it. */
export type After = (ms: number, then: () => void, process?: KeepAlive) => () => void;
/** Resolves after the time, or as soon as a signal is aborted. Never rejects. */
export type Sleep = (
  ms: number,
  signals?: readonly (AbortSignal | undefined)[],
  process?: KeepAlive,
) => Promise<void>;

export const after: After = (ms, then, process = "lives") => {
  // A deadline may have passed, and Node warns of a negative delay.
  const timer = setTimeout(then, Math.max(0, Math.min(ms, timerMsMax)));
  if (process === "mayEnd") timer.unref?.();
  return () => clearTimeout(timer);
};

export function sleepBy(start: After): Sleep {
  return (ms, signals = [], process = "lives") => {
    if (signals.some((signal) => signal?.aborted)) return Promise.resolve();
    return new Promise((resolve) => {
      const end = () => {
        for (const cancel of cancels) cancel();
        resolve();
      };
      const cancels = [
        start(ms, end, process),
        ...signals.flatMap((signal) => (signal === undefined ? [] : [onAbort(signal, end)])),
      ];
    });
  };
}
