/** Loads the data of a view, once or periodically. */
import { useContext, useEffect, useState } from "preact/hooks";
import { isTokenRefused } from "./session.ts";
import { TokenRefusalContext } from "./token-refusal.ts";

export type Loaded<T> = {
  /**
   * The last result. It stays while a reload is in flight or has failed. Undefined until there is
   * one.
   */
  readonly data: T | undefined;
  /** Why the last attempt failed; null if it succeeded. */
  readonly error: unknown;
  /** Does nothing once the token was refused. */
  reload(): void;
};
type State<T> = {
  readonly identity: string;
  readonly data: T | undefined;
  readonly error: unknown;
};

/**
 * @param inputs JSON values. When they change, the request is aborted and the result is dropped
 * @param everyMs the pause between the end of a request and the next one. A hidden tab does not
 *   poll
 */
export function useLoad<T>(
  load: (signal: AbortSignal) => Promise<T>,
  inputs: readonly unknown[],
  everyMs?: number,
): Loaded<T> {
  const identity = JSON.stringify(inputs);
  const [state, setState] = useState<State<T>>({ identity, data: undefined, error: null });
  const [reloads, setReloads] = useState(0);
  const onRefused = useContext(TokenRefusalContext);
  useEffect(() => {
    const controller = new AbortController();
    const { signal } = controller;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const run = async (): Promise<void> => {
      try {
        const data = await load(signal);
        if (!signal.aborted) setState({ identity, data, error: null });
      } catch (error) {
        if (!signal.aborted)
          setState((last) => ({
            identity,
            data: last.identity === identity ? last.data : undefined,
            error,
          }));
        if (isTokenRefused(error)) return onRefused();
      }
      if (everyMs !== undefined && !signal.aborted) timer = setTimeout(runWhenVisible, everyMs);
    };
    const runWhenVisible = (): void => {
      if (document.hidden)
        document.addEventListener("visibilitychange", runWhenVisible, { once: true, signal });
      else void run();
    };
    void run();
    return () => {
      controller.abort();
      clearTimeout(timer);
    };
  }, [identity, everyMs, reloads]);
  const { data, error } = state.identity === identity ? state : { data: undefined, error: null };
  const reload = (): void => {
    if (!isTokenRefused(error)) setReloads((count) => count + 1);
  };
  return { data, error, reload };
}
