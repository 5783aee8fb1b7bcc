/**
 * Searches this datacenter's change stream backwards. It has no index by key, so each request
 * covers a bounded part of it.
 */
import {
  changeBytes,
  FIRST_PAGE_SIZE,
  READ_TOGETHER,
  sumOf,
} from "../../proposals/core/page-size.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import type { Change } from "../../protocol/types.ts";
import type { AppDeps } from "../http/app-deps.ts";
import { expected } from "../http/json.ts";

export type SearchDeps = Pick<AppDeps, "store" | "limits" | "clock">;
export type Search<Item> = {
  /** Continues an earlier search. Default: the search starts at the newest change. */
  readonly cursor?: string | undefined;
  readonly changesMax?: number;
  /**
   * What the search wants of a change, in the order of its writes. A cursor counts only these, so
   * it says nothing about other keys.
   */
  itemsOf(change: Change): readonly Item[];
  /**
   * Whether `take` uses values for this item, which lacks them here. A large change is loaded only
   * if it has such an item. Default: true.
   */
  needsValues?(item: Item): boolean;
  /**
   * Gets the items, the newest first. "full" ends the request after this item, and "done" ends the
   * search.
   */
  take(item: Item, change: Change, position: number): "more" | "full" | "done";
};
export type Searched = {
  /** null: the search is done, or no older change is kept. */
  readonly cursor: string | null;
  readonly changes: number;
  /** The time of the oldest searched change that has one. */
  readonly atMs: number | undefined;
};

/** The bounds of one request, together with `limits.pageBytesMax`. */
const CHANGES_MAX = 10_000;
const SEARCH_MS_MAX = 1_000;

/**
 * Identifies the storage that positions refer to. Positions from another datacenter, or from before
 * a restore, are meaningless here.
 */
export function streamName({ replica }: Pick<AppDeps, "replica">): string {
  return replica.report().incarnation.slice(0, 12);
}

/**
 * Strips the name of the stream from a cursor of the public API.
 * @throws EpoxyError badRequest if it names another stream
 */
export function ownCursor(
  deps: Pick<AppDeps, "replica">,
  cursor: string | undefined,
): string | undefined {
  const start = `${streamName(deps)}:`;
  if (cursor === undefined || cursor.startsWith(start)) return cursor?.slice(start.length);
  throw new EpoxyError(
    "badRequest",
    "the cursor is not from this datacenter's change stream: start again",
    { where: "query.cursor" },
  );
}

/** Positions are `0-N`, and N grows by one for each change. @throws EpoxyError badRequest */
export async function searchChanges<Item>(
  { store: own, limits, clock }: SearchDeps,
  search: Search<Item>,
): Promise<Searched> {
  const store = own.scans ?? own;
  const given = search.cursor === undefined ? null : parseCursor(search.cursor);
  const last = Number((await store.lastChange()).split("-").at(-1));
  const deadlineMs = clock.monotonicMs() + SEARCH_MS_MAX;
  const first = Math.min(
    given === null ? last : given.position - (given.index === 0 ? 1 : 0),
    last,
  );
  const needsValues = (keysOnly: Change) =>
    search.itemsOf(keysOnly).some((item) => search.needsValues?.(item) ?? true);
  let end = first;
  let limit = FIRST_PAGE_SIZE;
  let bytes = 0;
  let atMs: number | undefined;
  const endAt = (cursor: string | null): Searched => ({ cursor, changes: first - end, atMs });
  while (end > 0) {
    const changes = await store.changesBackFrom(`0-${end}`, {
      limit,
      bytesMax: limits.pageBytesMax - bytes,
      needsValues,
    });
    if (changes.length === 0) break;
    for (const change of changes) {
      atMs = change.details?.atMs ?? atMs;
      const items = search.itemsOf(change);
      const position = end--;
      for (
        let index =
          Math.min(items.length, position === given?.position ? given.index : items.length) - 1;
        index >= 0;
        index--
      ) {
        const next = search.take(items[index] as Item, change, position);
        if (next !== "more") return endAt(next === "done" ? null : `${position}.${index}`);
      }
    }
    bytes += sumOf(changes.map(changeBytes));
    const isSpent =
      first - end >= (search.changesMax ?? CHANGES_MAX) ||
      bytes >= limits.pageBytesMax ||
      clock.monotonicMs() >= deadlineMs;
    if (isSpent && end > 0) return endAt(String(end));
    limit = Math.min(2 * limit, READ_TOGETHER.most);
  }
  return endAt(null);
}

/** The search continues in the change at `position`, below the item with this index. */
function parseCursor(text: string): { readonly position: number; readonly index: number } {
  const [, position, index = "Infinity"] = /^(\d{1,15})(?:\.(\d{1,9}))?$/.exec(text) ?? [];
  if (position === undefined) throw expected("query.cursor", "the cursor of an earlier response");
  return { position: Number(position), index: Number(index) };
}
