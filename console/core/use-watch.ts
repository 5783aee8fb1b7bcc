/**
 * The event stream of this tab. Browsers allow six connections to a host for all tabs together. So
 * a screen uses this hook at most once, and the stream is closed while the tab is hidden.
 */
import { useContext, useEffect, useRef, useState } from "preact/hooks";
import type { WatchEvent, WatchOptions } from "../../epoxy-client/src/client.ts";
import { isTokenRefused, useSession } from "./session.ts";
import { TokenRefusalContext } from "./token-refusal.ts";

export type WatchState = { readonly isLive: boolean; readonly error: unknown };

const REOPEN_MS = 2_000;

/**
 * The first event is a `gap`, and so is the first after the stream was reopened: load the current
 * state then.
 *
 * @param options null closes the stream
 * @param whileHidden keeps it open in a hidden tab, for a screen that shows the events themselves
 */
export function useWatch(
  options: Pick<WatchOptions, "prefix" | "key" | "previous"> | null,
  onEvent: (event: WatchEvent) => void,
  { whileHidden = false }: { readonly whileHidden?: boolean } = {},
): WatchState {
  const { client } = useSession();
  const [state, setState] = useState<WatchState>({ isLive: false, error: null });
  const onRefused = useContext(TokenRefusalContext);
  const listener = useRef(onEvent);
  listener.current = onEvent;
  const { isHidden, restores } = usePageState();
  const isActive = whileHidden || !isHidden;
  useEffect(() => {
    setState({ isLive: false, error: null });
    if (options === null || !isActive) return;
    const controller = new AbortController();
    const { signal } = controller;
    const follow = async (): Promise<void> => {
      while (!signal.aborted) {
        try {
          for await (const event of client.watch({ ...options, gapFirst: true, signal })) {
            if (signal.aborted) return;
            if (event.event === "gap") setState({ isLive: true, error: null });
            listener.current(event);
          }
        } catch (error) {
          if (!signal.aborted) setState({ isLive: false, error });
          if (isTokenRefused(error)) return onRefused();
        }
        await new Promise((resolve) => setTimeout(resolve, REOPEN_MS));
      }
    };
    void follow();
    // A page in the back/forward cache keeps its connections, and is frozen before it could render
    // again.
    addEventListener("pagehide", () => controller.abort(), { signal });
    return () => controller.abort();
  }, [client, JSON.stringify(options), isActive, restores]);
  return state;
}

/** `restores` counts the returns from the back/forward cache. */
function usePageState(): { readonly isHidden: boolean; readonly restores: number } {
  const [isHidden, setHidden] = useState(document.hidden);
  const [restores, setRestores] = useState(0);
  useEffect(() => {
    const controller = new AbortController();
    const { signal } = controller;
    setHidden(document.hidden);
    document.addEventListener("visibilitychange", () => setHidden(document.hidden), { signal });
    addEventListener(
      "pageshow",
      ({ persisted }) => persisted && setRestores((count) => count + 1),
      { signal },
    );
    return () => controller.abort();
  }, []);
  return { isHidden, restores };
}
