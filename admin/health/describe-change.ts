/**
 * Describes the membership change in progress, for `status`, `doctor`, `members` and the console.
 */
import type { ClusterResponse } from "../../epoxy-client/src/core/types.ts";
import type { StageCode } from "../../protocol/codes.ts";
import { describeStep, stepsInProgress } from "./change-steps.ts";

/** The text for operators of each stage. Other stages are shown in the coordinator's words. */
const STAGES: readonly (readonly [code: StageCode, verb: string, text: string])[] = [
  ["healthCheck", "adding", "waiting for it to respond"],
  ["admission", "adding", "assigning an id"],
  ["learning", "adding", "copying data"],
  ["readyToVote", "adding", "making it a voter"],
  ["steppingDown", "removing", "taking away its vote"],
  ["leaving", "removing", "dropping it from the members"],
  ["stoppingTransfer", "removing", "stopping its snapshot transfer"],
  ["updating", "changing", "updating its name or addresses"],
];

export function coordinatorName({ coordinator, replicas }: ClusterResponse): string {
  return replicas.find(({ id }) => id === coordinator)?.name ?? `datacenter ${coordinator}`;
}

/** For example "adding dc-4: copying data, 90 log entries behind". */
export function describeChange(cluster: ClusterResponse): string {
  const { reconfiguration, replicas } = cluster;
  if (reconfiguration === null)
    return `the state of membership changes is not known: the coordinator (${coordinatorName(cluster)}) does not respond, and \`epoxy doctor\` says why`;
  if (reconfiguration.phase === "settled") return "no membership change in progress";
  const steps = [...stepsInProgress(cluster)].map(([name, step]) => {
    const isLeaving = replicas.some((each) => each.name === name && each.status === "leaving");
    const [, verb = isLeaving ? "removing" : "changing", stage = step.stage] =
      STAGES.find(([code]) => code === step.code) ?? [];
    return `${verb} ${name}: ${describeStep({ ...step, stage })}`;
  });
  return (
    steps.join("; ") ||
    `membership change in progress: ${reconfiguration.detail || reconfiguration.phase}`
  );
}
