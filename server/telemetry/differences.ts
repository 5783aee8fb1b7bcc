/**
 * Reports what the comparison of stored records has found. No text names a key, because `/readyz`
 * needs no token.
 */
import type { ReplicaReport } from "../../proposals/api.ts";
import type { Advisory } from "../../proposals/ports.ts";
import type { GaugeSpec } from "./gauge.ts";

export function differenceAdvisories({ verification, members }: ReplicaReport): Advisory[] {
  const differing =
    members?.members.filter(({ id }) =>
      verification?.differences.some(({ replica }) => replica === id),
    ) ?? [];
  if (differing.length === 0) return [];
  const names = differing.map(({ name }) => name).join(", ");
  const remedy =
    "run `epoxy verify`, which names them, and see docs/operating/recovery.md#lost-records";
  return [
    {
      code: "recordsDiffer",
      message: `records in the store of ${names} are corrupt or differ from those of other datacenters: ${remedy}`,
      about: differing.map(({ id }) => id),
    },
  ];
}

export function differenceGauges(report: () => ReplicaReport | null): GaugeSpec[] {
  return [
    {
      name: "epoxy_store_has_lost_records",
      help: "1 while this replica has proof that its store has lost records, and so serves no clients.",
      read: () => (report()?.problemCodes?.includes("recordsLost") === true ? 1 : 0),
    },
    {
      name: "epoxy_differing_records",
      help: "Records that this server has found corrupt, or different between datacenters. It counts up to 100.",
      read: () => report()?.verification?.differences.length ?? 0,
    },
    {
      name: "epoxy_last_verification_timestamp_seconds",
      help: "When this server last finished comparing all keys with all voters in the background. Learners may have been absent. 0 before that.",
      read: () => (report()?.verification?.completedAtMs ?? 0) / 1000,
    },
  ];
}
