/**
 * Keeps one page of a folder current, and loads it at most once a second however many keys are
 * written.
 */

import { useEffect, useRef, useState } from "preact/hooks";
import type { WatchEvent } from "../../../epoxy-client/src/client.ts";
import { lengthOf } from "../../../epoxy-client/src/core/bytes.ts";
import type { KeysPage } from "../../../server/console/keys-page.ts";
import { type Session, useSession } from "../../core/session.ts";
import { type Loaded, useLoad } from "../../core/use-load.ts";
import { useWatch } from "../../core/use-watch.ts";
import { affects, type Place } from "./place.ts";

const REFRESH_MS = 1_000;
/**
 * A page that is slow to load is refreshed less often: the pause is this many times its load time,
 * up to `PAUSE_MAX_MS`.
 */
const PAUSE_FACTOR = 10;
const PAUSE_MAX_MS = 10_000;
/**
 * Events carry whole values. Above these rates per refresh, polling is cheaper, and the stream is
 * closed for `POLLING_MS`.
 */
const STREAM_MAX = { events: 200, characters: 2 * 1024 * 1024 };
const POLLING_MS = 30_000;
/**
 * A response that tombstones have left this short and light is continued, with a bounded number of
 * requests.
 */
const CONTINUE_BELOW = { rows: 50, valueBytes: 1024 * 1024, requests: 10 };

/**
 * The component must be mounted again for another place. `isPolling`: the page is refreshed without
 * an event stream.
 */
export function useFolder(place: Place): Loaded<KeysPage> & { readonly isPolling: boolean } {
  const session = useSession();
  const [isBusy, setBusy] = useState(false);
  /**
   * `page` is null while a request is in flight. Every event then counts, since the response may be
   * older.
   */
  const state = useRef({
    page: null as KeysPage | null,
    isStale: true,
    notBeforeMs: 0,
    events: 0,
    characters: 0,
  }).current;
  const watch = useWatch(isBusy ? null : { prefix: place.prefix }, (event: WatchEvent) => {
    const value = event.data?.value ?? "";
    state.characters += lengthOf(value);
    if (++state.events > STREAM_MAX.events || state.characters > STREAM_MAX.characters)
      setBusy(true);
    state.isStale ||= state.page === null || affects(event, place, state.page);
  });
  const isPolling = useRef(false);
  isPolling.current = isBusy || watch.error !== null;
  useEffect(() => {
    const timer = isBusy ? setTimeout(() => setBusy(false), POLLING_MS) : undefined;
    return () => clearTimeout(timer);
  }, [isBusy]);
  const load = async (signal: AbortSignal): Promise<KeysPage> => {
    const startMs = performance.now();
    Object.assign(state, { events: 0, characters: 0 });
    if (
      state.page !== null &&
      (startMs < state.notBeforeMs || !(state.isStale || isPolling.current))
    )
      return state.page;
    Object.assign(state, { page: null, isStale: false });
    const page = await loadPage(session, place, signal);
    const endMs = performance.now();
    Object.assign(state, {
      page,
      notBeforeMs: endMs + Math.min(PAUSE_MAX_MS, PAUSE_FACTOR * (endMs - startMs)),
    });
    return page;
  };
  return { ...useLoad(load, [], REFRESH_MS), isPolling: isPolling.current };
}

async function loadPage(session: Session, place: Place, signal: AbortSignal): Promise<KeysPage> {
  let page: KeysPage = { rows: [], scanned: 0, cursor: place.cursor };
  for (let requests = 0; page.cursor !== null && requests < CONTINUE_BELOW.requests; requests++) {
    const valueBytes = page.rows.reduce(
      (sum, row) => sum + (row.kind === "key" ? row.valueBytes : 0),
      0,
    );
    if (page.rows.length >= CONTINUE_BELOW.rows || valueBytes >= CONTINUE_BELOW.valueBytes) break;
    const more: KeysPage = await session.get(
      "/console/keys",
      { prefix: place.prefix, cursor: page.cursor },
      signal,
    );
    page = {
      rows: [...page.rows, ...more.rows],
      scanned: page.scanned + more.scanned,
      cursor: more.cursor,
    };
  }
  return page;
}
