/** Logs the errors that a server or gateway replaces by a fallback. */
import { isBug } from "../../proposals/core/failures.ts";
import type { Logger } from "../../proposals/ports.ts";

export type FailureLog = Pick<Logger, "debug" | "warn">;

/** The rejection handler of a call that fails in every outage. Only a bug is a warning. */
export function logAndReturn<T>(
  log: FailureLog,
  message: string,
  fallback: T,
): (error: unknown) => T {
  return (error) => {
    if (isBug(error)) log.warn({ error }, message);
    else log.debug({ error: String(error) }, message);
    return fallback;
  };
}
