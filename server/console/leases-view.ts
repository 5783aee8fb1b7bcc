/** The console's data for leases: one page of them, with the first keys of each. */
import type { Lease, Replica } from "../../proposals/api.ts";
import type { LeaseId } from "../../protocol/types.ts";
import { type JsonBytes, keyToJson } from "../http/json.ts";

export type LeasesView = {
  readonly leases: readonly (Lease & {
    readonly keys: readonly JsonBytes[];
    readonly hasMoreKeys: boolean;
  })[];
  readonly hasMore: boolean;
};

/** Kept small: each open page polls it, on the store connection that votes use. */
const LEASES_MAX = 20;
const KEYS_MAX = 10;

export async function leasesView(
  replica: Pick<Replica, "leases" | "leaseKeys">,
  after: LeaseId | null,
): Promise<LeasesView> {
  const { entries } = await replica.leases(after, LEASES_MAX + 1);
  const leases = entries.slice(0, LEASES_MAX).map(async (lease) => {
    const { keys } = await replica.leaseKeys(lease.id, null, KEYS_MAX + 1);
    return {
      ...lease,
      keys: keys.slice(0, KEYS_MAX).map(keyToJson),
      hasMoreKeys: keys.length > KEYS_MAX,
    };
  });
  return { leases: await Promise.all(leases), hasMore: entries.length > LEASES_MAX };
}
