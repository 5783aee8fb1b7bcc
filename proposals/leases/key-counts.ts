import { EpoxyError } from "../../protocol/errors.ts";
import type { Key, LeaseId } from "../../protocol/types.ts";
import type { Ports } from "../ports.ts";
import { createKeyVisitor } from "./key-visitor.ts";

/**
 * Estimates how many keys each lease has: the last count from the store, plus the keys that this
 * process has attached since.
 */
export type KeyCounts = {
  /**
   * Takes all keys of a request at once, because a recount from the store does not see the earlier
   * commands of that request.
   * @throws EpoxyError tooLarge if the lease has `leaseKeysMax` keys already, and one of these keys
   *   is new to it
   */
  add(lease: LeaseId, keys: readonly Key[]): Promise<void>;
  /** Drops the counts of all other leases, so that memory follows the live leases. */
  retain(live: ReadonlyMap<LeaseId, unknown>): void;
};

export function createKeyCounts({ store, limits }: Pick<Ports, "store" | "limits">): KeyCounts {
  /** The least recently used lease is first. */
  const counts = new Map<LeaseId, number>();
  const visitKeys = createKeyVisitor(store);
  return {
    async add(lease, keys) {
      let count = counts.get(lease) ?? 0;
      let added = keys.length;
      if (count >= limits.leaseKeysMax) {
        // A key that already has the lease is not added, so it can be rewritten at the limit. Below
        // the limit, every key counts as new, which saves this read (LEASES 3a).
        added = 0;
        await visitKeys([...new Set(keys)], (_key, state) => {
          if (state?.lease !== lease) added++;
        });
        if (added === 0) return;
        count = (await store.leaseKeys(lease, { after: null, limit: limits.leaseKeysMax })).length;
      }
      counts.delete(lease);
      counts.set(lease, count + added);
      if (counts.size > limits.leasesMax) counts.delete(counts.keys().next().value as LeaseId);
      if (count >= limits.leaseKeysMax)
        throw new EpoxyError(
          "tooLarge",
          `lease ${lease} has ${limits.leaseKeysMax} keys already: grant another one; nothing was proposed`,
          { lease },
        );
    },
    retain(live) {
      for (const lease of counts.keys()) if (!live.has(lease)) counts.delete(lease);
    },
  };
}
