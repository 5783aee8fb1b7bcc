/**
 * A small AbortController. Each request to the voters needs one. Node's own is an event target that
 * holds its listeners weakly, and costs more than all other bookkeeping of a proposal. An
 * AbortSignal can be used as a StopSignal.
 */
export type StopSignal = {
  readonly aborted: boolean;
  addEventListener(type: "abort", listener: () => void): void;
  removeEventListener(type: "abort", listener: () => void): void;
};

export type Stop = {
  readonly signal: StopSignal;
  /** Calls every listener, once. */
  readonly abort: () => void;
};

export function createStop(): Stop {
  const listeners = new Set<() => void>();
  const signal = {
    aborted: false,
    addEventListener: (_type: "abort", listener: () => void) => void listeners.add(listener),
    removeEventListener: (_type: "abort", listener: () => void) => void listeners.delete(listener),
  };
  return {
    signal,
    abort() {
      if (signal.aborted) return;
      signal.aborted = true;
      for (const listener of listeners) listener();
      listeners.clear();
    },
  };
}
