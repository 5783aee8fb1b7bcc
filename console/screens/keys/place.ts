/** A page of the key browser, as its URL names it. */
import type { WatchEvent, WireBytes } from "../../../epoxy-client/src/client.ts";
import type { KeysPage } from "../../../server/console/keys-page.ts";
import { binaryOf } from "../../core/bytes.ts";

/**
 * `search` is a part of a key, and `contains` a part of a value. `cursor` is empty on the first
 * page.
 */
export type Place = {
  readonly prefix: WireBytes;
  readonly search: string;
  readonly contains: string;
  readonly cursor: string;
};
/**
 * For the URL of each page that was reached from another one, the URL of that one. Cursors lead
 * only forwards.
 */
export type Trail = Map<string, string>;

/**
 * Whether the event may change this page of a folder. A write below a folder that is listed already
 * does not.
 */
export function affects(event: WatchEvent, { cursor }: Place, page: KeysPage): boolean {
  if (event.event === "gap") return true;
  const key = binaryOf(event.data.key);
  if (key <= keyOfCursor(cursor) || (page.cursor !== null && key > keyOfCursor(page.cursor)))
    return false;
  return (
    event.event === "delete" ||
    !page.rows.some((row) => row.kind === "folder" && key.startsWith(binaryOf(row.key)))
  );
}

function keyOfCursor(cursor: string): string {
  return atob(cursor.replaceAll("-", "+").replaceAll("_", "/"));
}
