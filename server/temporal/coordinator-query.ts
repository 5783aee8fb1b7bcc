/** Queries the coordinator's workflow for the state of a membership change. */
import type { Client } from "@temporalio/client";
import { singleFlight } from "../../proposals/core/single-flight.ts";
import type { Clock } from "../../proposals/ports.ts";
import type { coordinator } from "../../workflows/coordinator.ts";
import * as messages from "../../workflows/messages.ts";
import { systemClock } from "../clock.ts";
import type { ReconfigurationView } from "../http/app-deps.ts";
import { GRPC, grpcCode, type OpenClient, type TemporalSettings } from "./connection.ts";

/** How long a query is retried while the coordinator's workflow is busy with other queries. */
const BUSY_MS = 5_000;
const QUERY_RETRY_MS = 100;
/**
 * Only a query shows that the coordinator has a worker, so the loss of that worker is noticed this
 * much later at most.
 */
const CACHED_MS = 10_000;

/**
 * Temporal Cloud bills each query, so a settled state is cached. Each use validates it against the
 * workflow's history, which grows with every accepted change. So a client reads its own change,
 * whether it was sent through this server, another one or Temporal.
 */
export function createCoordinatorQuery(
  { client, namespace }: OpenClient,
  settings: TemporalSettings,
  clock: Pick<Clock, "monotonicMs"> = systemClock,
): () => Promise<ReconfigurationView | null> {
  let view: ReconfigurationView | null = null;
  let expiresMs = 0;
  /**
   * Read before `view` was queried, so an equal version later proves that nothing happened in
   * between.
   */
  let version: string | null = null;
  return singleFlight(async () => {
    if (view?.phase === "settled" && clock.monotonicMs() < expiresMs) {
      const current = await historyVersion(client, settings.cluster);
      if (current !== null && current === version) return view;
      version = current;
    }
    expiresMs = clock.monotonicMs() + CACHED_MS;
    view = await queryReconfiguration(client, settings, namespace);
    return view;
  });
}

/**
 * null if it is not known. That includes a workflow task in flight, during which Temporal buffers
 * signals outside the history.
 */
async function historyVersion(client: Client, cluster: string): Promise<string | null> {
  const handle = client.workflow.getHandle(messages.coordinatorWorkflowId(cluster));
  // The query that follows meets the same failure, and reports it.
  const run = await handle.describe().catch(() => null);
  return run === null || run.raw.pendingWorkflowTask != null
    ? null
    : `${run.runId}/${run.historyLength}`;
}

/** The coordinator's page in Temporal's UI; null if the settings name no UI. */
export function coordinatorUrl(
  { cluster, uiUrl }: TemporalSettings,
  namespace: string,
): string | null {
  const base = uiUrl?.replace(/(?<!\/)\/+$/, "");
  const workflowId = messages.coordinatorWorkflowId(cluster);
  return base === undefined
    ? null
    : `${base}/namespaces/${encodeURIComponent(namespace)}/workflows/${encodeURIComponent(workflowId)}`;
}

async function queryReconfiguration(
  client: Client,
  settings: TemporalSettings,
  namespace: string,
  endMs = performance.now() + BUSY_MS,
): Promise<ReconfigurationView | null> {
  const workflowId = messages.coordinatorWorkflowId(settings.cluster);
  const handle = client.workflow.getHandle<typeof coordinator>(workflowId);
  try {
    const { generation, phase, since, detail, replicas, steps, dropped } = await handle.query(
      messages.reconfiguration,
    );
    return {
      generation,
      phase: phase === "freezing" ? await finerPhase(handle) : phase,
      since,
      detail,
      workflowUrl: coordinatorUrl(settings, namespace),
      replicas,
      steps,
      ...(dropped.length > 0 && { dropped }),
    };
  } catch (error) {
    // Temporal refuses a query while another one waits for the next workflow task.
    if (grpcCode(error) === GRPC.resourceExhausted && performance.now() < endMs) {
      await systemClock.sleep(QUERY_RETRY_MS);
      return queryReconfiguration(client, settings, namespace, endMs);
    }
    // Temporal is down, or the workflow has not started or has no worker. The caller then shows the
    // cluster without this state.
    return null;
  }
}

/**
 * The steps from freeze to activate are one activity, so the workflow cannot distinguish them. The
 * activity's heartbeats name the step.
 */
async function finerPhase(handle: {
  describe(): Promise<{ raw: { pendingActivities?: PendingActivity[] | null } }>;
}): Promise<string> {
  const { raw } = await handle.describe();
  const activity = raw.pendingActivities?.find((a) => a.activityType?.name === "changeVoters");
  const data = activity?.heartbeatDetails?.payloads?.[0]?.data;
  if (data === null || data === undefined) return "freezing";
  const { phase } = JSON.parse(Buffer.from(data).toString("utf8")) as { phase?: string };
  return phase ?? "freezing";
}

type PendingActivity = {
  activityType?: { name?: string | null } | null;
  heartbeatDetails?: { payloads?: { data?: Uint8Array | null }[] | null } | null;
};
