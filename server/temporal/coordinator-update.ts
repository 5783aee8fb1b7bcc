/**
 * Sends a membership change to the coordinator's workflow, and diagnoses the failure if the
 * workflow is unreachable.
 */
import { randomUUID } from "node:crypto";
import {
  QueryRejectedError,
  WithStartWorkflowOperation,
  WorkflowUpdateFailedError,
} from "@temporalio/client";
import { ApplicationFailure, WorkflowNotFoundError } from "@temporalio/common";
import { within } from "../../proposals/timers.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import type { ReplicaId } from "../../protocol/types.ts";
import type { coordinator } from "../../workflows/coordinator.ts";
import * as messages from "../../workflows/messages.ts";
import { systemClock } from "../clock.ts";
import {
  describeTemporalError,
  GRPC,
  grpcCode,
  isNoResponse,
  type OpenClient,
} from "./connection.ts";
import { lastCompletedTask, whyTaskFails, whyUnresponsive } from "./diagnose-timeout.ts";

/** Longer than the connection's reconnect backoff. */
const RECONNECT_MS = 3_000;
const RETRY_MS = 200;

type StartOptions = ConstructorParameters<typeof WithStartWorkflowOperation<typeof coordinator>>[1];

export type UpdateDeps = {
  readonly open: OpenClient;
  readonly cluster: string;
  readonly timeoutMs: number;
  /**
   * Starts the coordinator's workflow if it does not run. `isGone` says that the run which was seen
   * before has ended.
   */
  readonly ensureCoordinator: (id: ReplicaId, isGone: boolean) => Promise<void>;
  readonly startOptions: (id: ReplicaId) => StartOptions;
};

/** The change, the coordinator's term, the cluster's id, and the `planDigest` of its members. */
export type UpdateArguments = [unknown, number, string, string | null];
type Update = {
  readonly id: ReplicaId;
  readonly name: string;
  readonly args: UpdateArguments;
};

/**
 * @throws EpoxyError the coordinator's own refusal; coordinatorUnreachable if the change did not
 *   reach it; outcomeUnknown if it may have accepted the change
 */
export async function updateCoordinator(
  deps: UpdateDeps,
  { id, name, args }: Update,
): Promise<messages.Accepted> {
  const startedMs = performance.now();
  const passedMs = () => performance.now() - startedMs;
  await untilResponsive(deps, id, passedMs);
  // All attempts share one id, which makes retries idempotent: if an accepted update's response was
  // lost, the next attempt gets it.
  const updateId = randomUUID();
  let mayBeAccepted = false;
  for (let attempt = 1; ; attempt++) {
    const startWorkflowOperation = new WithStartWorkflowOperation<typeof coordinator>(
      "coordinator",
      deps.startOptions(id),
    );
    try {
      return await deps.open.client.workflow.executeUpdateWithStart<
        typeof coordinator,
        messages.Accepted,
        UpdateArguments
      >(name, {
        updateId,
        args,
        startWorkflowOperation,
      });
    } catch (error) {
      mayBeAccepted ||= isNoResponse(error);
      if (passedMs() > deps.timeoutMs || !isTransient(error))
        throw (
          refusalOf(error, name) ?? (await noResponseError(deps, id, name, error, mayBeAccepted))
        );
      await systemClock.sleep(RETRY_MS * attempt);
    }
  }
}

/**
 * Waits until a worker of the coordinator responds. Temporal would queue an update until a worker
 * appears, perhaps an hour later, so none is sent before a query has succeeded. Right after a start
 * there may be no worker yet. While a workflow task waits for a worker, Temporal accepts one query
 * and refuses all others. A busy workflow always has such a task, and another client's query may
 * win each time. So a task that has completed since the first attempt counts as a response too.
 */
async function untilResponsive(
  deps: UpdateDeps,
  id: ReplicaId,
  passedMs: () => number,
): Promise<void> {
  let isGone = false;
  let seen: string | null | undefined;
  const hasCompletedTask = async () => {
    const step = await lastCompletedTask(deps.open, deps.cluster);
    if (seen === undefined) seen = step;
    return step !== null && step !== seen;
  };
  for (;;) {
    try {
      const probe: Promise<boolean | null> = deps
        .ensureCoordinator(id, isGone)
        .then(() => probeWorkflow(deps, hasCompletedTask));
      const isResponsive: boolean | null = await within(
        systemClock,
        deps.timeoutMs - passedMs(),
        probe,
      );
      if (isResponsive === true) return;
      // The run has ended since it was checked. An update would start a new run that lacks the
      // changes which this one had accepted.
      isGone = isResponsive === false;
    } catch (error) {
      if (error instanceof EpoxyError) throw error;
      const isUnreachable = grpcCode(error) === GRPC.unavailable && passedMs() > RECONNECT_MS;
      if (isUnreachable || !(isTransient(error) || isNoResponse(error)))
        throw unreachableError(describeTemporalError(error, deps.open.address), error);
    }
    if (passedMs() >= deps.timeoutMs)
      throw unreachableError(await whyUnresponsive(deps.open, deps.cluster, id));
    await systemClock.sleep(RETRY_MS);
  }
}

/**
 * @returns false if the run has ended; null if it serves queries, but its workflow tasks keep
 *   failing
 */
async function probeWorkflow(
  { open, cluster }: UpdateDeps,
  hasCompletedTask: () => Promise<boolean>,
): Promise<boolean | null> {
  const handle = open.client.workflow.getHandle<typeof coordinator>(
    messages.coordinatorWorkflowId(cluster),
  );
  try {
    await handle.query(messages.reconfiguration);
    const { raw } = await handle.describe();
    return (raw.pendingWorkflowTask?.attempt ?? 0) > 1 ? null : true;
  } catch (error) {
    if (error instanceof WorkflowNotFoundError || error instanceof QueryRejectedError) return false;
    if (grpcCode(error) === GRPC.resourceExhausted && (await hasCompletedTask())) return true;
    throw error;
  }
}

/**
 * Transient errors: a newer workflow task has replaced the one with the update, Temporal is
 * restarting, or the run is about to continue as new, which Temporal reports as resource exhausted.
 */
function isTransient(error: unknown): boolean {
  const code = grpcCode(error);
  return (
    code === GRPC.failedPrecondition || code === GRPC.unavailable || code === GRPC.resourceExhausted
  );
}

/** The coordinator's own refusal; null when the error is not from the coordinator. */
function refusalOf(error: unknown, name: string): EpoxyError | null {
  if (error instanceof EpoxyError) return error;
  if (!(error instanceof WorkflowUpdateFailedError && error.cause instanceof ApplicationFailure))
    return null;
  const { type, message } = error.cause;
  if (
    type === "badRequest" ||
    type === "notFound" ||
    type === "generationMismatch" ||
    type === "coordinatorUnreachable"
  )
    return new EpoxyError(type, message);
  return new EpoxyError(
    "badRequest",
    `the coordinator refused ${name}: ${message}`,
    {},
    { cause: error },
  );
}

/** The error for a change that got no response. @param mayBeAccepted in any of the attempts */
async function noResponseError(
  { open, cluster }: UpdateDeps,
  id: ReplicaId,
  name: string,
  error: unknown,
  mayBeAccepted: boolean,
): Promise<EpoxyError> {
  const description = describeTemporalError(error, open.address);
  if (!mayBeAccepted)
    return unreachableError(
      isTransient(error) ? await whyUnresponsive(open, cluster, id) : description,
      error,
    );
  const isUnavailable = grpcCode(error) === GRPC.unavailable;
  // This only adds a detail to the error that is returned.
  const why = isUnavailable ? description : await whyTaskFails(open, cluster).catch(() => null);
  const message = `the coordinator did not respond, and may still make this change (${name}): check the members before you retry`;
  return new EpoxyError(
    "outcomeUnknown",
    why === null ? message : `${message}. ${why}`,
    {},
    { cause: error },
  );
}

function unreachableError(why: string, cause?: unknown): EpoxyError {
  return new EpoxyError(
    "coordinatorUnreachable",
    `the coordinator's workflow cannot be reached: ${why}`,
    {},
    { cause },
  );
}
