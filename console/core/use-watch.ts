/** The event stream of this tab. Browsers allow six connections to a host for all tabs together, so a screen uses this hook at most once. */
import { useEffect, useRef, useState } from "preact/hooks";
import type { WatchEvent, WatchOptions } from "../../epoxy-client/src/client.ts";
import { useSession } from "./session.ts";

export type WatchState = { readonly isLive: boolean; readonly error: unknown };

const REOPEN_MS = 2_000;

/**
 * The first event is a `gap`, and so is the first after the stream was reopened: load the current state then.
 *
 * @param options null closes the stream
 */
export function useWatch(
  options: Pick<WatchOptions, "prefix" | "key" | "previous"> | null,
  onEvent: (event: WatchEvent) => void,
): WatchState {
  const { client } = useSession();
  const [state, setState] = useState<WatchState>({ isLive: false, error: null });
  const listener = useRef(onEvent);
  listener.current = onEvent;
  useEffect(() => {
    setState({ isLive: false, error: null });
    if (options === null) return;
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
        }
        await new Promise((resolve) => setTimeout(resolve, REOPEN_MS));
      }
    };
    void follow();
    return () => controller.abort();
  }, [client, JSON.stringify(options)]);
  return state;
}
