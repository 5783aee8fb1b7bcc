/**
 * The present step of each datacenter that the coordinator changes, from the `detail` of `/v1/cluster`: "tokyo: health check (…); berlin:
 * …".
 */
import type { ClusterResponse } from "../epoxy-client/src/core/types.ts";

/** By name. Empty if no change is in progress, or if the coordinator does not respond or is still reading the cluster. */
export function stepsInProgress({ reconfiguration }: Pick<ClusterResponse, "reconfiguration">): ReadonlyMap<string, string> {
  if (reconfiguration === null || reconfiguration.phase === "settled") return new Map();
  // The text of an error may have a semicolon too.
  const entries = reconfiguration.detail.split(/; (?=[A-Za-z0-9][\w.-]*: )/).map((entry) => /^([A-Za-z0-9][\w.-]*): (.*)$/s.exec(entry));
  return new Map(entries.flatMap((entry) => (entry === null ? [] : [[entry[1] as string, entry[2] as string]])));
}
