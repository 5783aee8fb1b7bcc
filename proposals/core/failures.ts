/** Logs the errors that no caller receives, such as those of background work. */
import { EpoxyError } from "../../protocol/errors.ts";
import { type Clock, type Logger, PeerUnreachable, StoreInDoubt } from "../ports.ts";
import { about, type Subject } from "./log-subject.ts";

/**
 * A failing step may be retried many times a second, so each message of each loop is a warning only
 * this often.
 */
const WARN_EVERY_MS = 60_000;

export type Failures = {
  /**
   * An InvariantViolation stops the process. Other errors are ignored, so the caller must rethrow
   * or log them.
   */
  readonly stopIfInvariantViolated: (error: unknown) => void;
  /**
   * Logs an outage or a refusal at debug level, and any other error as a warning. `message` must be
   * a constant.
   */
  readonly logFailure: (
    message: string,
    error: unknown,
    subject?: Subject,
    fields?: object,
  ) => void;
};

export function createFailureLog(
  log: Logger,
  clock: Pick<Clock, "monotonicMs">,
): Failures["logFailure"] {
  const warnedMs = new Map<string, number>();
  return (message, error, subject = {}, fields = {}) => {
    const name = "loop" in fields ? `${fields.loop} ${message}` : message;
    if (
      isExpected(error) ||
      clock.monotonicMs() - (warnedMs.get(name) ?? -Infinity) < WARN_EVERY_MS
    )
      return about(log, subject).debug({ ...fields, error: String(error) }, message);
    warnedMs.set(name, clock.monotonicMs());
    about(log, subject).warn({ ...fields, error }, message);
  };
}

/**
 * The rejection handler of a promise that nothing awaits, or whose caller goes on without its
 * result.
 */
export function stopOrLog(failures: Failures, message: string): (error: unknown) => void {
  return (error) => {
    failures.stopIfInvariantViolated(error);
    failures.logFailure(message, error);
  };
}

/** The peer client and the stores wrap whatever they catch, which includes our own bugs. */
export function isBug(error: unknown): boolean {
  return (
    error instanceof Error &&
    [error, error.cause].some((each) => each instanceof TypeError || each instanceof ReferenceError)
  );
}

function isExpected(error: unknown): boolean {
  if (isBug(error)) return false;
  return error instanceof EpoxyError
    ? error.code !== "internal"
    : error instanceof PeerUnreachable || error instanceof StoreInDoubt;
}
