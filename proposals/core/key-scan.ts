/**
 * A scan of the keys in byte order, with read-ahead. Values may be large, so few are read at once,
 * but one read of the index serves several such groups.
 */

import type { Key } from "../../protocol/types.ts";
import type { IdRange, Store } from "../ports.ts";
import { namesTogether } from "./page-size.ts";

type Step = {
  /** The last key that was taken, or a later one if nothing is read ahead. */
  readonly after: Key | null;
  /** The most keys to return. */
  readonly count: number;
  /** The most keys to read. Those beyond `count` are kept for the next steps. */
  readonly ahead: number;
};
type Taken = { readonly keys: readonly Key[]; readonly isLast: boolean };

export function createKeyScan(
  store: Pick<Store, "recordIds">,
  range: Pick<IdRange, "prefix" | "live">,
): (step: Step) => Promise<Taken> {
  let kept: Key[] = [];
  let aheadMax = 0;
  let isAtEnd = false;
  return async ({ after, count, ahead }) => {
    if (kept.length === 0) {
      const limit = Math.max(count, Math.min(ahead, aheadMax));
      kept = (await store.recordIds("value", { ...range, after, limit })) as Key[];
      isAtEnd = kept.length < limit;
      aheadMax = namesTogether(kept);
    }
    const keys = kept.splice(0, count);
    return { keys, isLast: isAtEnd && kept.length === 0 };
  };
}
