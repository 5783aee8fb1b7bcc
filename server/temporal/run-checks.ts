/** Checks whether a run is blocked: by workflow tasks that keep failing, or by a reset. */
import type { WorkflowExecutionDescription as Run } from "@temporalio/client";
import { WorkflowNotFoundError } from "@temporalio/common";
import type { Advisory, Logger } from "../../proposals/ports.ts";
import type { OpenClient } from "./connection.ts";
import { FAILING_TASK_REMEDY, lastTask } from "./diagnose-timeout.ts";

/** WORKFLOW_TASK_FAILED_CAUSE_NON_DETERMINISTIC_ERROR of Temporal's API. */
const NONDETERMINISM = 24;
/** Before this attempt of a workflow task, a worker of a newer build may still complete it. */
const REPLAY_ATTEMPTS_MAX = 3;
const ERROR_CHARACTERS_MAX = 300;

export type RunChecks = {
  /**
   * Whether the workers' code does not match the run's history, as after a rollback. Only then may
   * a new run replace it: a bug would fail each new run too, and each would drop requests. Any
   * failure is an advisory until the next check.
   *
   * @param run undefined if the workflow does not run in this datacenter
   */
  isUnreplayable(workflowId: string, run: Run | undefined): Promise<boolean>;
  terminate(run: Run, reason: string): Promise<void>;
  /** Ends the advisory of a workflow that is no longer checked. */
  forget(workflowId: string): void;
  advisories(): readonly Advisory[];
};

export function createRunChecks(open: OpenClient, log: Logger): RunChecks {
  const failing = new Map<string, Advisory>();
  return {
    async isUnreplayable(workflowId, run) {
      const attempt = run?.raw.pendingWorkflowTask?.attempt ?? 0;
      // A signal makes Temporal count the attempts from 1 again.
      const mayFail = attempt >= (failing.has(workflowId) ? 1 : 2);
      const last = mayFail ? await lastTask(open, workflowId) : undefined;
      const failed = last?.workflowTaskFailedEventAttributes;
      if (failed == null) {
        failing.delete(workflowId);
        return false;
      }
      const code = "workflowFailing";
      const error = JSON.stringify((failed.failure?.message ?? "").slice(0, ERROR_CHARACTERS_MAX));
      const message = `the tasks of the workflow ${workflowId} fail: the error is ${error}. ${FAILING_TASK_REMEDY}`;
      if (!failing.has(workflowId)) log.warn({ code }, message);
      failing.set(workflowId, { code, message });
      return attempt >= REPLAY_ATTEMPTS_MAX && failed.cause === NONDETERMINISM;
    },
    async terminate({ workflowId, runId }, reason) {
      await open.client.workflow
        .getHandle(workflowId, runId)
        .terminate(reason)
        .catch(unlessNotFound);
      failing.delete(workflowId);
    },
    forget: (workflowId) => void failing.delete(workflowId),
    advisories: () => [...failing.values()],
  };
}

/** The id of the run that was reset to make this one; null if this run began by itself. */
export async function resetRunId(
  { client, namespace }: OpenClient,
  { workflowId, runId }: Run,
): Promise<string | null> {
  const request = { namespace, execution: { workflowId, runId }, maximumPageSize: 1 };
  const { history } = await client.workflowService.getWorkflowExecutionHistory(request);
  const started = history?.events?.[0]?.workflowExecutionStartedEventAttributes;
  const original = started?.originalExecutionRunId || runId;
  return original === runId ? null : original;
}

export function unlessNotFound(error: unknown): undefined {
  if (!(error instanceof WorkflowNotFoundError)) throw error;
  return undefined;
}
