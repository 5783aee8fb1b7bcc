/** The present step of each datacenter that the coordinator changes. */
import type { ClusterResponse, ReconfigurationStep } from "../../epoxy-client/src/core/types.ts";
import { quantity } from "../../lib/input/quantity.ts";

/**
 * By name. Empty if no change is in progress, or if the coordinator does not respond or is still
 * reading the cluster.
 */
export function stepsInProgress({
  reconfiguration,
}: Pick<ClusterResponse, "reconfiguration">): ReadonlyMap<string, ReconfigurationStep> {
  if (reconfiguration === null || reconfiguration.phase === "settled") return new Map();
  return new Map(reconfiguration.steps.map((step) => [step.name, step]));
}

/** For example "learning, 90 log entries behind". */
export function describeStep({ stage, lag, error }: ReconfigurationStep): string {
  return `${stage}${lag === null ? "" : `, ${quantity(lag, "log entry", "log entries")} behind`}${error === null ? "" : ` (${error})`}`;
}
