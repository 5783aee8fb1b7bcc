import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import type { WatchEvent, WireBytes } from "../../../epoxy-client/src/client.ts";
import { RequestError } from "../../../epoxy-client/src/core/errors.ts";
import { errorReason } from "../../../lib/input/legacy-messages.ts";
import { useWatch, type WatchState } from "../../core/use-watch.ts";
import { Feed, type Row } from "./feed.ts";

/** The table is rendered at most this often, however many events arrive. */
const RENDER_MS = 250;

export type LiveFeed = WatchState & {
  readonly rows: readonly Row[];
  /** The rows that arrived during the pause. */
  readonly waiting: number;
  /** False in a cluster whose format has no previous values. */
  readonly hasPrevious: boolean;
};

/**
 * The stream stays open during a pause. The component must be mounted again for another prefix or
 * filter.
 */
export function useFeed(
  prefix: WireBytes,
  { onlyDeletes, isPaused }: { readonly onlyDeletes: boolean; readonly isPaused: boolean },
): LiveFeed {
  const feed = useMemo(() => new Feed(), []);
  const [count, setCount] = useState(0);
  const [hasPrevious, setHasPrevious] = useState(true);
  const add = (event: WatchEvent): void => {
    if (!onlyDeletes || event.event !== "put") feed.add(event, Date.now());
  };
  const watch = useWatch({ prefix, previous: hasPrevious }, add, { whileHidden: true });
  // A token for some keys gets no overview with the format, so only the refusal tells.
  const isFormatTooOld =
    watch.error instanceof RequestError && errorReason(watch.error) === "formatTooOld";
  useEffect(() => {
    if (isFormatTooOld) setHasPrevious(false);
  }, [isFormatTooOld]);
  useEffect(() => {
    const timer = setInterval(() => document.hidden || setCount(feed.count), RENDER_MS);
    return () => clearInterval(timer);
  }, [feed]);
  const shown = useRef<readonly Row[]>([]);
  const shownCount = shown.current[0]?.number ?? 0;
  if (!isPaused && count > shownCount) shown.current = feed.rows();
  const waiting = isPaused ? Math.max(0, count - shownCount) : 0;
  return {
    isLive: watch.isLive,
    error: isFormatTooOld ? null : watch.error,
    rows: shown.current,
    waiting,
    hasPrevious,
  };
}
