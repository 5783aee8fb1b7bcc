/**
 * What Temporal has recorded about the members of a cluster. Reads histories, because a query would
 * need a worker of that cluster.
 */
import type { Client } from "@temporalio/client";
import { defaultPayloadConverter, type Payload, WorkflowNotFoundError } from "@temporalio/common";
import type { ClusterView } from "../../activities/view.ts";
import type { Logger } from "../../proposals/ports.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import type { Member } from "../../protocol/types.ts";
import { coordinatorWorkflowId, replicaWorkflowId } from "../../workflows/messages.ts";
import { describeTemporalError, openClient, type TemporalSettings } from "./connection.ts";

/** The most replica workflows that are listed. The namespace may be shared with other clusters. */
const LISTED_MAX = 1_000;

export type Recorded =
  /**
   * The members as the coordinator last saw them. `isTerminated`: an operator has terminated its
   * workflow.
   */
  | {
      readonly kind: "members";
      readonly clusterId: string;
      readonly members: readonly Member[];
      readonly isTerminated: boolean;
    }
  /**
   * No coordinator has recorded members here. `ids` are the replicas that have a running workflow,
   * if any.
   */
  | { readonly kind: "replicas"; readonly ids: readonly number[] }
  | { readonly kind: "unknown"; readonly reason: string };

/**
 * @throws EpoxyError notReady if Temporal has a coordinator of this cluster but fails to return its
 *   history
 */
export async function recordedMembers(settings: TemporalSettings, log: Logger): Promise<Recorded> {
  const { client, address, close } = openClient(settings, log);
  let hasCoordinator = false;
  try {
    const workflowId = coordinatorWorkflowId(settings.cluster);
    const run = await client.workflow.getHandle(workflowId).describe().catch(nullIfNotFound);
    hasCoordinator = run !== null;
    const views = run === null ? [] : await viewsIn(client, workflowId, run.runId);
    const clusterId = views.at(-1)?.clusterId;
    if (clusterId === undefined)
      return { kind: "replicas", ids: await runningReplicas(client, settings.cluster) };
    const members = membersIn(views.filter((view) => view.clusterId === clusterId));
    return { kind: "members", clusterId, members, isTerminated: run?.status.name === "TERMINATED" };
  } catch (error) {
    const reason = describeTemporalError(error, address);
    if (!hasCoordinator) return { kind: "unknown", reason };
    const message = `Temporal knows a cluster "${settings.cluster}", but its members could not be read: ${reason}. Start this server again`;
    throw new EpoxyError("notReady", message, {}, { cause: error });
  } finally {
    await close();
  }
}

function nullIfNotFound(error: unknown): null {
  if (error instanceof WorkflowNotFoundError) return null;
  throw error;
}

/**
 * The views in the run's input, which has the state of the previous run, and in the results of its
 * activities.
 */
async function viewsIn(client: Client, workflowId: string, runId: string): Promise<ClusterView[]> {
  const { events } = await client.workflow.getHandle(workflowId, runId).fetchHistory();
  return (events ?? []).flatMap((event) => {
    const payloads =
      event.workflowExecutionStartedEventAttributes?.input ??
      event.activityTaskCompletedEventAttributes?.result;
    return (payloads?.payloads ?? []).flatMap((payload) => viewIn(payload) ?? []);
  });
}

function viewIn(payload: Payload): ClusterView | null {
  type Holder = Partial<ClusterView> & {
    readonly view?: ClusterView;
    readonly state?: { readonly view?: ClusterView | null };
  };
  const value = defaultPayloadConverter.fromPayload<Holder | null | undefined>(payload);
  const view = value?.state?.view ?? value?.view ?? value;
  return typeof view?.clusterId === "string" && Array.isArray(view.members?.members)
    ? (view as ClusterView)
    : null;
}

/**
 * Activities run concurrently, so the last view is not always the newest. Ids are never reused,
 * which makes merging safe.
 */
function membersIn(views: readonly ClusterView[]): Member[] {
  const byId = new Map(
    views.flatMap((view) => view.members.members.map((member) => [member.id, member] as const)),
  );
  for (const view of views) for (const id of view.members.removed) byId.delete(id);
  return [...byId.values()];
}

async function runningReplicas(client: Client, cluster: string): Promise<number[]> {
  const ids: number[] = [];
  let listed = 0;
  for await (const { workflowId } of client.workflow.list({
    query: "WorkflowType = 'replica' AND ExecutionStatus = 'Running'",
  })) {
    const id = Number(workflowId.split("/").at(-1));
    if (workflowId === replicaWorkflowId(cluster, id)) ids.push(id);
    if (++listed >= LISTED_MAX) break;
  }
  return ids.sort((a, b) => a - b);
}
