/**
 * The versions of a key that have been found so far. New ones are added at the front, and older
 * ones on request.
 */
import { useEffect, useRef, useState } from "preact/hooks";
import type { WireBytes } from "../../../epoxy-client/src/core/bytes.ts";
import {
  type HistoryPage,
  joinPages,
  readHistoryPage,
} from "../../../epoxy-client/src/history/history.ts";
import { useSession } from "../../core/session.ts";
import { useAction } from "../../core/use-action.ts";
import { useLoad } from "../../core/use-load.ts";

export type History = {
  readonly found: HistoryPage | undefined;
  readonly error: unknown;
  readonly isSearching: boolean;
  searchOlder(): void;
};

const REFRESH_MS = 1_000;
/** One search goes on through this many pages without a version. */
const EMPTY_PAGES_MAX = 20;
/** A key that keeps changing must not fill the page without bound. */
const MERGED_MAX = 500;

export function useHistory(key: WireBytes, version: number): History {
  const { client } = useSession();
  const [found, setFound] = useState<HistoryPage>();
  const pageAt = (cursor: string | undefined, signal: AbortSignal) =>
    readHistoryPage(client, key, { cursor, signal, read: "local", preview: true });
  const newest = useLoad(async (signal) => {
    const page = await pageAt(undefined, signal);
    setFound((known) => withNewest(known, page));
    return { version };
  }, []);
  const isStale =
    newest.error !== null || (newest.data !== undefined && newest.data.version !== version);
  useEffect(() => {
    const timer = isStale ? setTimeout(newest.reload, REFRESH_MS) : undefined;
    return () => clearTimeout(timer);
  }, [isStale, newest.data, newest.error]);
  const unmounted = useRef(new AbortController());
  useEffect(() => () => unmounted.current.abort(), []);
  const older = useAction();
  const search = async (): Promise<void> => {
    let cursor = found?.cursor ?? null;
    for (let pages = 0; cursor !== null && pages < EMPTY_PAGES_MAX; pages++) {
      const from = cursor;
      const page = await pageAt(from, unmounted.current.signal);
      setFound((known) => (known?.cursor === from ? joinPages(known, page) : known));
      cursor = page.versions.length === 0 ? page.cursor : null;
    }
  };
  return {
    found,
    error: newest.error ?? older.error,
    isSearching: older.isBusy,
    searchOlder: () => older.run(search),
  };
}

/** The known versions are kept only if the page reaches them, so the list never has a hole. */
function withNewest(known: HistoryPage | undefined, page: HistoryPage): HistoryPage {
  const first = known?.versions[0];
  const at = page.versions.findIndex(
    ({ cursor, version }) => cursor === first?.cursor && version === first.version,
  );
  if (known === undefined || at === -1 || known.versions.length >= MERGED_MAX) return page;
  return { ...known, versions: [...page.versions.slice(0, at), ...known.versions] };
}
