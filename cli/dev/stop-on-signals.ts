/** Stops a local cluster on Ctrl-C and similar signals. */
import { exit } from "../exit.ts";

/**
 * A terminal sends Ctrl-C to npm and to its children, and npm sends it to them again. Only a later
 * signal is a second Ctrl-C.
 */
const sameCtrlCMs = 1_000;

/** @param reason of the abort */
export function stopOnSignals(reason?: Error): AbortController {
  const stopping = new AbortController();
  let sinceMs = Number.POSITIVE_INFINITY;
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
    process.on(signal, () => {
      // After a second Ctrl-C the user does not want to wait. The watchdog then ends all processes
      // as soon as this one has ended.
      if (signal === "SIGINT" && performance.now() - sinceMs > sameCtrlCMs)
        process.exit(exit.error);
      sinceMs = Math.min(sinceMs, performance.now());
      stopping.abort(reason);
    });
  }
  return stopping;
}
