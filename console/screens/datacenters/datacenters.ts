/** Combines the list of members with each datacenter's own report. */

import type { Assessment } from "../../../admin/health/assess.ts";
import { isWorkflowFailure } from "../../../admin/health/checks.ts";
import type { Member } from "../../../epoxy-client/src/client.ts";
import type { OwnView } from "../../../server/console/others.ts";
import type { ReconfigurationView } from "../../../server/http/app-deps.ts";
import type { ClusterState } from "../../core/cluster.ts";

export type Datacenter = Member & {
  readonly own: OwnView | null;
  readonly health: Assessment["members"][number];
  readonly votes: boolean;
  /**
   * `lostData`: it is a voter, but runs with an empty store. `unknown`: its peers reach it, but its
   * report is missing.
   */
  readonly condition: "up" | "down" | "lostData" | "notReady" | "unknown";
  /** Why it does not serve clients. */
  readonly problem: string | null;
  readonly isCoordinator: boolean;
  /** Whether it serves this page. */
  readonly isHere: boolean;
};

export function datacentersOf(
  { cluster, datacenters }: ClusterState,
  { members }: Assessment,
): readonly Datacenter[] {
  return cluster.replicas.map((member, i) => {
    const health = members[i] as Assessment["members"][number];
    const own = datacenters.find(({ id }) => id === member.id)?.own ?? null;
    const place = {
      isCoordinator: member.id === cluster.coordinator,
      isHere: member.id === cluster.replica.id,
    };
    return { ...member, ...stateOf(health, own), ...place, own, health, votes: health.votes };
  });
}

function stateOf(
  { condition, votes, problems }: Assessment["members"][number],
  own: OwnView | null,
): Pick<Datacenter, "condition" | "problem"> {
  if (votes && own?.id === null)
    return {
      condition: "lostData",
      problem: "its store is empty, so it cannot vote until it rejoins",
    };
  const problem = problems.join("; ");
  if (condition === "down") return { condition, problem: `it does not respond (${problem})` };
  if (condition === "not ready") return { condition: "notReady", problem };
  if (condition === "not reached by peers")
    return { condition: "notReady", problem: "the other voters do not reach its peer address" };
  if (condition === "unreachable") return { condition: "unknown", problem };
  // A voter that is catching up, or only lacks a quorum, still counts towards one.
  return { condition: "up", problem: condition === "ready" ? null : problem };
}

export function isAvailable({ condition }: Pick<Datacenter, "condition">): boolean {
  return condition === "up" || condition === "unknown";
}

/** The state of the coordinator's workflow; null if no datacenter could query it. */
export function reconfigurationOf(datacenters: readonly Datacenter[]): ReconfigurationView | null {
  const reported = datacenters.flatMap(({ own }) => own?.reconfiguration ?? []);
  return (
    datacenters.find(({ isCoordinator }) => isCoordinator)?.own?.reconfiguration ??
    reported[0] ??
    null
  );
}

/** Why the coordinator cannot carry out a change; null if no reason is known. */
export function coordinatorProblemOf(datacenters: readonly Datacenter[]): string | null {
  const coordinator = datacenters.find(({ isCoordinator }) => isCoordinator);
  if (coordinator?.own?.hasWorker === false)
    return `The coordinator is in ${coordinator.name}, which has no worker. Start \`epoxy worker\` there.`;
  const failure = coordinator?.own?.advisories.find(isWorkflowFailure);
  if (failure !== undefined) return `In ${coordinator?.name}, ${failure.message}.`;
  if (coordinator === undefined || isAvailable(coordinator)) return null;
  return `The coordinator is in ${coordinator.name}, which is not available. Bring it back, or run \`epoxy members takeover\` in another datacenter.`;
}

/** The address comes from another datacenter's settings, so any other scheme is dropped. */
export function workflowLinkOf(report: Pick<OwnView, "workflowUrl"> | null): string | null {
  const url = report?.workflowUrl ?? "";
  return /^https?:\/\//i.test(url) ? url : null;
}
