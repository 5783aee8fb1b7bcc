/** Finds out whether leases have no keys, so that those that were granted for one key can be released (spec/LEASES.md steps 29 and 30). */
import type { Command, LeaseId } from "../../protocol/types.ts";
import type { Propose } from "../api.ts";
import type { Ports } from "../ports.ts";
import { CLUSTER_DIGITS, type ClusterStatus } from "./cluster-status.ts";

type Dependencies = Pick<Ports, "store"> & { readonly cluster: Pick<ClusterStatus, "assertHasData">; readonly propose: Propose };

/** Follows the cluster's digits in the id of a lease that was granted for one key. The client knows it too. */
export const FOR_KEY_MARK = "ffffff";
/** No lease has this many renewals, so an `endLease` that expects them only reports whether the lease exists. */
export const PROBE_RENEWALS: number = Number.MAX_SAFE_INTEGER;

export function isForKey(lease: LeaseId): boolean {
  return lease.startsWith(FOR_KEY_MARK, CLUSTER_DIGITS);
}

/** Those of the leases that have no key in the agreed order. @throws EpoxyError as `propose` */
export async function withoutKeys(
  { store, cluster, propose }: Dependencies,
  leases: readonly LeaseId[],
  timeoutMs: number,
): Promise<LeaseId[]> {
  const snapshotEpoch = async () => (await store.read("ends", [""]))[0]?.copiedIn;
  const before = await snapshotEpoch();
  // After the probes this replica has every key that was attached before, at any datacenter.
  const commands = leases.map((lease): Command => ({ kind: "endLease", lease, renewals: PROBE_RENEWALS }));
  await propose({ commands, idempotencyKey: null, timeoutMs });
  const keys = await Promise.all(leases.map((lease) => store.leaseKeys(lease, { after: null, limit: 1 })));
  // An empty index proves nothing if the data was being replaced meanwhile.
  await cluster.assertHasData();
  return (await snapshotEpoch()) === before ? leases.filter((_, i) => keys[i]?.length === 0) : [];
}
