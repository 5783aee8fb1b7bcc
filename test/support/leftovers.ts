/**
 * Cleans up after a test process that ends without running its `after` hooks, as on a timeout,
 * Ctrl-C or `kill -9`.
 */
import type { ChildProcess } from "node:child_process";
import { createWatchdog, type Watchdog } from "../../cli/dev/watchdog.ts";

let shared: Watchdog | null = null;

/** One for the whole test process. It does not keep that process alive. */
function watchdog(): Watchdog {
  shared ??= createWatchdog();
  return shared;
}

/** @param postgresData the data directory, if the process is a PostgreSQL server */
export function killAtExit(child: ChildProcess, postgresData?: string): void {
  const { pid } = child;
  if (pid === undefined) return;
  const target = postgresData === undefined ? pid : { pid, data: postgresData };
  watchdog().add(target);
  child.once("exit", () => watchdog().remove(target));
}

/** EPOXY_TEST_KEEP keeps the folder for debugging. */
export function deleteAtExit(folder: string): void {
  if (process.env["EPOXY_TEST_KEEP"] === undefined) watchdog().add(folder);
}
