/** Describes the membership change in progress, for `status`, `doctor`, `members` and the console. */
import type { ClusterResponse } from "../epoxy-client/src/core/types.ts";
import { stepsInProgress } from "./change-steps.ts";

/** The coordinator's names for its stages (workflows/steps.ts), and their text for operators. Other stages are shown as they are. */
const STAGES = [
  ["health check", "adding", "waiting for it to respond"],
  ["admission", "adding", "assigning an id"],
  ["learning", "adding", "copying data"],
  ["ready to vote", "adding", "making it a voter"],
  ["stepping down", "removing", "taking away its vote"],
  ["leaving", "removing", "dropping it from the members"],
  ["telling it to stop learning", "removing", "stopping its snapshot transfer"],
  ["updating", "changing", "updating its name or addresses"],
] as const;

export function coordinatorName({ coordinator, replicas }: ClusterResponse): string {
  return replicas.find(({ id }) => id === coordinator)?.name ?? `datacenter ${coordinator}`;
}

/** For example "adding dc-4: copying data, 90 log entries behind". */
export function describeChange(cluster: ClusterResponse): string {
  const { reconfiguration, replicas } = cluster;
  if (reconfiguration === null)
    return `the state of membership changes is not known: the coordinator (${coordinatorName(cluster)}), its worker or its Temporal does not respond`;
  if (reconfiguration.phase === "settled") return "no membership change in progress";
  const steps = [...stepsInProgress(cluster)].map(([name, stage]) => {
    const isLeaving = replicas.some((each) => each.name === name && each.status === "leaving");
    const [known, verb, text] = STAGES.find(([start]) => stage.startsWith(start)) ?? ["", isLeaving ? "removing" : "changing", ""];
    return `${verb} ${name}: ${text}${stage.slice(known.length).replace(" instances behind", " log entries behind")}`;
  });
  return steps.join("; ") || `membership change in progress: ${reconfiguration.detail || reconfiguration.phase}`;
}
