/** Waits until a change of the members is done, by reading /v1/cluster repeatedly. */
import { setTimeout as sleep } from "node:timers/promises";
import { stepsInProgress } from "../admin/health/change-steps.ts";
import type { Client } from "../epoxy-client/src/client.ts";
import { RequestError } from "../epoxy-client/src/core/errors.ts";
import type { ClusterResponse, MemberStatus } from "../epoxy-client/src/core/types.ts";
import { CommandError } from "./exit.ts";

export type Goal =
  | { readonly kind: "added"; readonly name: string; readonly status: MemberStatus }
  | { readonly kind: "removed"; readonly id: number }
  | { readonly kind: "replaced"; readonly id: number; readonly name: string }
  | { readonly kind: "settled" };

const pollMs = 500;
/**
 * This many consecutive polls must agree. Each may reach another datacenter, which may learn the
 * members a little later than the coordinator.
 */
const pollsMax = 5;
/** The statuses that mean no response, directly or through a proxy. */
const noResponseStatuses = new Set([null, 502, 503, 504]);

/**
 * Waits without a timeout, because a change may take days. Ctrl-C ends only the waiting, not the
 * change. Except for the goal `settled`, it does not wait for other changes, because one of them
 * may be stuck.
 * @throws CommandError if the change was abandoned
 */
export async function waitFor(
  client: Pick<Client, "cluster">,
  generation: number,
  goal: Goal,
  say: (text: string) => void,
): Promise<ClusterResponse> {
  let said = "";
  let sawMember = false;
  let reachedPolls = 0;
  let absentPolls = 0;
  let settledPolls = 0;
  for (;;) {
    const cluster = await poll(client);
    const text = cluster === null ? "no datacenter responds just now" : progress(cluster, goal);
    if (text !== said) say(text);
    said = text;
    if (cluster !== null) {
      // The members show whether any other goal is reached, even if another request was dropped.
      const { dropped = [] } = cluster.reconfiguration ?? {};
      if (
        goal.kind === "settled" &&
        dropped.some((g) => g.from <= generation && generation <= g.to)
      )
        throw new CommandError(
          "the change was abandoned: the coordinator has dropped a request, which its history in Temporal names. Check the members, and repeat the change",
        );
      reachedPolls = reached(cluster, goal, generation) ? reachedPolls + 1 : 0;
      if (reachedPolls > 0 && isDone(cluster, goal, generation, reachedPolls)) return cluster;
      const present = hasGoalMember(cluster, goal);
      absentPolls = sawMember && !present ? absentPolls + 1 : 0;
      if (absentPolls >= pollsMax)
        throw new CommandError("the change was abandoned: the new member was removed again");
      sawMember ||= present;
      settledPolls = reached(cluster, { kind: "settled" }, generation) ? settledPolls + 1 : 0;
      if (settledPolls >= pollsMax) {
        // No other change was made since, so this one is done: a learner that replaces a learner
        // never votes.
        if (cluster.reconfiguration?.generation === generation) return cluster;
        throw new CommandError("the change was abandoned: the cluster is settled without it");
      }
    }
    await sleep(pollMs);
  }
}

/** null: no datacenter responds. The change continues anyway. */
async function poll(client: Pick<Client, "cluster">): Promise<ClusterResponse | null> {
  try {
    return await client.cluster();
  } catch (error) {
    if (error instanceof RequestError && noResponseStatuses.has(error.status)) return null;
    throw error;
  }
}

export function reached(cluster: ClusterResponse, goal: Goal, generation: number): boolean {
  const named = (name: string, status: MemberStatus) =>
    cluster.replicas.some((each) => each.name === name && each.status === status);
  const gone = (id: number) => !cluster.replicas.some((each) => each.id === id);
  switch (goal.kind) {
    case "added":
      return named(goal.name, goal.status);
    case "removed":
      return gone(goal.id);
    case "replaced":
      return named(goal.name, "active") && gone(goal.id);
    case "settled":
      return (
        cluster.reconfiguration?.phase === "settled" &&
        cluster.reconfiguration.generation >= generation
      );
    default:
      return goal satisfies never;
  }
}

/**
 * Whether the coordinator has finished too. The members show the goal earlier: before the epoch of
 * a new voter begins, and before a learner has completed its snapshot transfer.
 */
function isDone(
  cluster: ClusterResponse,
  goal: Goal,
  generation: number,
  reachedPolls: number,
): boolean {
  if (reached(cluster, { kind: "settled" }, generation)) return true;
  // Dropping a member is the last step of a change. In the first response, the coordinator's part
  // may be older than the members.
  if (goal.kind !== "added") return reachedPolls > 1;
  const { reconfiguration } = cluster;
  if (reconfiguration === null || reconfiguration.phase === "settled")
    return reachedPolls >= pollsMax;
  const busy = stepsInProgress(cluster);
  return busy.size > 0 && !busy.has(goal.name);
}

/** In a rejoin, the old replica of that name may be gone before the new one has an id. */
function hasGoalMember(cluster: ClusterResponse, goal: Goal): boolean {
  if (goal.kind !== "added" && goal.kind !== "replaced") return false;
  return (
    cluster.replicas.some((each) => each.name === goal.name) ||
    (goal.kind === "replaced" && stepsInProgress(cluster).has(goal.name))
  );
}

function progress(cluster: ClusterResponse, goal: Goal): string {
  const { reconfiguration } = cluster;
  const phase = reconfiguration?.phase ?? "the coordinator cannot be reached just now";
  const detail = reconfiguration?.detail ? `: ${reconfiguration.detail}` : "";
  const name = goal.kind === "added" || goal.kind === "replaced" ? goal.name : null;
  const member =
    name === null ? undefined : cluster.replicas.findLast((each) => each.name === name);
  return `epoch ${cluster.epoch}, ${phase}${detail}${member === undefined ? "" : `; ${member.name} is ${member.status}`}`;
}
