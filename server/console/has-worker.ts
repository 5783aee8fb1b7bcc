/** Finds out from the process heartbeats whether this datacenter has a worker. */

import { within } from "../../proposals/timers.ts";
import type { ProcessHeartbeat } from "../../protocol/types.ts";
import type { AppDeps } from "../http/app-deps.ts";
import { logAndReturn } from "../telemetry/dropped-errors.ts";

/**
 * A worker that was started together with the server gets this many of the server's heartbeats to
 * write its first one.
 */
const GRACE_BEATS = 3;
const READ_MS = 500;

const isWorker = ({ name }: ProcessHeartbeat): boolean => name.startsWith("worker ");

export function includesWorker(processes: readonly ProcessHeartbeat[]): boolean {
  return processes.some(isWorker);
}

/** null: there is none yet, but the server has just started. */
export function countWorkers(processes: readonly ProcessHeartbeat[]): number | null {
  const { length } = processes.filter(isWorker);
  return length > 0 ||
    processes.some(({ name, beat }) => name.startsWith("server ") && beat >= GRACE_BEATS)
    ? length
    : null;
}

/** null: not known, because the server has just started or its store does not respond. */
export async function hasWorker({
  replica,
  store,
  clock,
  log,
}: Pick<AppDeps, "replica" | "store" | "clock" | "log">): Promise<boolean | null> {
  const workers = countWorkers(replica.report().processes);
  if (workers === null) return null;
  if (workers > 0) return true;
  // The report is as old as this server's last heartbeat, and a worker may have started since.
  const reading = store
    .read("processes", [""])
    .catch(logAndReturn(log, "the heartbeats of the processes could not be read", null));
  const record = (await within(clock, READ_MS, reading))?.[0];
  return record == null ? null : includesWorker(record.processes);
}
