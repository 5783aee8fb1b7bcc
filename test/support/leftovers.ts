/** Cleans up after a test process that ends without running its `after` hooks, as on a timeout, Ctrl-C or `kill -9`. */
import type { ChildProcess } from "node:child_process";
import { createWatchdog, type Watchdog } from "../../cli/dev/watchdog.ts";

let shared: Watchdog | null = null;

/** One for the whole test process. It does not keep that process alive. */
function watchdog(): Watchdog {
  shared ??= createWatchdog();
  return shared;
}

export function killAtExit(child: ChildProcess): void {
  const { pid } = child;
  if (pid === undefined) return;
  watchdog().add(pid);
  child.once("exit", () => watchdog().remove(pid));
}

/** EPOXY_TEST_KEEP keeps the folder for debugging. */
export function deleteAtExit(folder: string): void {
  if (process.env["EPOXY_TEST_KEEP"] === undefined) watchdog().add(folder);
}
