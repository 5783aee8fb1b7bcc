/**
 * Checks the clock before a cluster is bootstrapped. There are no other voters to compare with yet,
 * so it is compared with Temporal's clock, which helps only if Temporal runs on another machine:
 * spec/KEYS.md, "The first hour".
 */

import { randomUUID } from "node:crypto";
import { Connection } from "@temporalio/client";
import type { Clock, Logger } from "../../proposals/ports.ts";
import { within } from "../../proposals/timers.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import { logAndReturn } from "../telemetry/dropped-errors.ts";
import { connectionSettings, type TemporalSettings } from "./connection.ts";

const TIMEOUT_MS = 2_000;

/**
 * @throws EpoxyError badRequest when this machine's clock and Temporal's differ, since one of them
 *   is wrong then
 */
export async function refuseWrongClock(
  settings: TemporalSettings,
  clock: Clock,
  log: Logger,
): Promise<void> {
  const otherMs = await within(clock, TIMEOUT_MS, temporalTime(settings, log)).catch(
    logAndReturn(log, "the time of Temporal could not be read", null),
  );
  const ownMs = clock.wallMs();
  if (otherMs === null)
    return log.warn(
      {},
      "Temporal does not respond, so this machine's clock could not be checked: make sure that it is right, since the cluster's time starts from it",
    );
  if (Math.abs(ownMs - otherMs) <= fixedLimits.clocksAgreeMs) return;
  const [own, other] = [ownMs, otherMs].map((ms) => new Date(ms).toISOString());
  throw new EpoxyError(
    "badRequest",
    `this machine's clock says ${own} and Temporal's ${other}: correct the wrong one, then start the cluster`,
  );
}

/**
 * Temporal has no call for its time, but reports when a workflow has started. So this starts one
 * that no worker takes, and deletes it.
 */
async function temporalTime(settings: TemporalSettings, log: Logger): Promise<number> {
  const { connection: options, namespace } = connectionSettings(settings);
  const connection = Connection.lazy({
    ...options,
    metadata: { ...options.metadata, "temporal-namespace": namespace },
  });
  try {
    const { workflowService } = connection;
    const workflowId = `epoxy-clock-${randomUUID()}`;
    const { runId } = await workflowService.startWorkflowExecution({
      namespace,
      workflowId,
      requestId: workflowId,
      workflowType: { name: "clock" },
      taskQueue: { name: "epoxy-clock" },
      workflowExecutionTimeout: { seconds: 1 as never },
    });
    const workflowExecution = { workflowId, runId };
    const { workflowExecutionInfo } = await workflowService.describeWorkflowExecution({
      namespace,
      execution: workflowExecution,
    });
    await workflowService
      .deleteWorkflowExecution({ namespace, workflowExecution })
      .catch(logAndReturn(log, "the workflow of the clock check could not be deleted", null));
    const startTime = workflowExecutionInfo?.startTime;
    if (startTime?.seconds == null) throw new Error("Temporal gave no start time of the workflow");
    return Number(startTime.seconds) * 1_000 + (startTime.nanos ?? 0) / 1e6;
  } finally {
    await connection.close();
  }
}

/**
 * A new cluster closes every hour of idempotency keys since its first one, one hour a minute. From
 * 1970 on that would take a year.
 */
export function refuseUnsetClock(wallMs: number): void {
  if (wallMs >= Date.UTC(2026, 0)) return;
  throw new EpoxyError(
    "badRequest",
    `this machine's clock says ${new Date(wallMs).toISOString()}: set it, then start the cluster`,
  );
}
