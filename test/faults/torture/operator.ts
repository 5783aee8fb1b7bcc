/** What an operator can do to the workflows in Temporal's UI, and to Temporal's database. */
import { randomUUID } from "node:crypto";
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, Connection, WorkflowNotFoundError } from "@temporalio/client";
import { clusterName, namespace } from "../../../cli/dev/processes.ts";
import { temporalDatabase } from "../../../cli/dev/temporal-program.ts";
import * as messages from "../../../workflows/messages.ts";
import { eventually, hangTimeoutMs } from "../../support/wait.ts";
import type { Run } from "./case.ts";
import { replacedAfterSeconds } from "./starts.ts";

export const workflowActions = ["reset", "cancel", "terminate", "copy", "garble"] as const;
export type Action = (typeof workflowActions)[number] | "restore";
export type Operator = ReturnType<typeof createOperator>;

const coordinatorId = messages.coordinatorWorkflowId(clusterName);
/** Of `WorkflowIdConflictPolicy`, in the gRPC API. */
const TERMINATE_EXISTING = 3;

export function createOperator({ cluster, rng }: Run) {
  const connection = Connection.lazy({ address: cluster.temporalAddress });
  const client = new Client({
    connection,
    namespace,
    workflow: { queryRejectCondition: "NOT_OPEN" },
  });
  const service = client.workflowService;
  const coordinator = client.workflow.getHandle(coordinatorId);
  const files = ["", "-wal", "-shm", "-journal"].map((s) => temporalDatabase(cluster.folder) + s);
  const backups: Map<string, Buffer>[] = [];
  const copies: string[] = [];

  /** Any run of the workflow, open or closed, that has completed a task. */
  async function pickRun(workflowId: string) {
    const runs = [];
    for await (const { runId } of client.workflow.list({ query: `WorkflowId="${workflowId}"` })) {
      const { events } = await client.workflow.getHandle(workflowId, runId).fetchHistory();
      const tasks = events?.filter((each) => each.workflowTaskCompletedEventAttributes) ?? [];
      const started = events?.[0]?.workflowExecutionStartedEventAttributes;
      if (started && tasks.length > 0) runs.push({ runId, started, tasks });
    }
    if (runs.length === 0) throw new WorkflowNotFoundError("no run", workflowId, undefined);
    return rng.pick(runs);
  }

  const actions: Record<Action, (workflowId: string) => Promise<unknown>> = {
    async restore() {
      await cluster.temporal.kill();
      for (const file of files) rmSync(file, { force: true });
      for (const [file, bytes] of rng.pick(backups)) writeFileSync(file, bytes);
      // A worker that is not replaced continues its cached runs, which are ahead of the backup.
      await sleep(replacedAfterSeconds * 1000);
      cluster.temporal.start();
      await eventually("Temporal is back", hangTimeoutMs, () =>
        coordinator.describe().then(Boolean),
      );
    },
    // Like the UI by default, this reapplies the later signals and updates.
    async reset(workflowId) {
      const { runId, tasks } = await pickRun(workflowId);
      await service.resetWorkflowExecution({
        namespace,
        workflowExecution: { workflowId, runId },
        workflowTaskFinishEventId: rng.pick(tasks).eventId ?? null,
        requestId: randomUUID(),
      });
    },
    cancel: (workflowId) => client.workflow.getHandle(workflowId).cancel(),
    terminate: (workflowId) => client.workflow.getHandle(workflowId).terminate(),
    // "Start Workflow Like This One", either in place of the open run or beside it.
    async copy(original) {
      const {
        workflowType = null,
        taskQueue = null,
        input = null,
      } = (await pickRun(original)).started;
      const workflowId = rng.chance(0.5) ? original : randomUUID();
      if (original === coordinatorId && workflowId !== original) copies.push(workflowId);
      await service.startWorkflowExecution({
        ...{ namespace, workflowId, workflowType, taskQueue, input },
        workflowIdConflictPolicy: TERMINATE_EXISTING,
        requestId: randomUUID(),
      });
    },
    // A signal that the worker cannot decode.
    garble(workflowId) {
      const encoding = Buffer.from(rng.pick(["json/protobuf", "binary/encrypted"]));
      return service.signalWorkflowExecution({
        namespace,
        workflowExecution: { workflowId },
        signalName: workflowId === coordinatorId ? "removeReplica" : "beginLearning",
        input: { payloads: [{ metadata: { encoding }, data: Buffer.from('{"id":3}') }] },
      });
    },
  };

  return {
    coordinator,
    close: () => connection.close(),
    /** Acts on a replica's workflow, or else on the coordinator. False if there is no such run. */
    act: (action: Action, replica: number | null): Promise<boolean> =>
      actions[action](
        replica === null ? coordinatorId : messages.replicaWorkflowId(clusterName, replica),
      ).then(() => true, unlessNotFound),
    /** Takes a crash-consistent snapshot of the database. */
    async backUp(): Promise<void> {
      cluster.temporal.signal("SIGSTOP");
      // A write that is in progress must end first.
      await sleep(100);
      backups.push(new Map(files.filter(existsSync).map((file) => [file, readFileSync(file)])));
      cluster.temporal.signal("SIGCONT");
    },
    /** Starts a coordinator that soon continues as new, so that inputs with a state get copied. */
    async shortenRuns(): Promise<void> {
      await client.workflow.start("coordinator", {
        workflowId: coordinatorId,
        taskQueue: messages.taskQueueName(clusterName, 1),
        args: [{ cluster: clusterName, datacenter: 1, timing: { idleEventsMax: 30 } }],
        workflowIdConflictPolicy: "TERMINATE_EXISTING",
      });
    },
    /** Makes every coordinator read the cluster now, as each does within ten minutes. */
    async refresh(): Promise<void> {
      for (const id of [coordinatorId, ...copies])
        await eventually(`${id} takes a signal`, hangTimeoutMs, () =>
          client.workflow
            .getHandle(id)
            .signal(messages.lookAgain)
            .catch(unlessNotFound)
            .then(() => true),
        );
    },
    /** @throws Error with the reason, unless the coordinator runs and has nothing left to do */
    async assertIdle(): Promise<true> {
      const { raw } = await coordinator.describe();
      const attempt = raw.pendingWorkflowTask?.attempt;
      if (attempt) throw new Error(`a workflow task is in attempt ${attempt}`);
      const { phase, detail } = await coordinator.query(messages.reconfiguration);
      if (phase !== "settled" || raw.pendingActivities?.length)
        throw new Error(`${phase}: ${detail}`);
      return true;
    },
  };
}

function unlessNotFound(error: unknown): false {
  if (error instanceof WorkflowNotFoundError) return false;
  throw error;
}
