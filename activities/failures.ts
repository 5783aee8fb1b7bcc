/** Turns the errors of a replica into failures that Temporal retries, or does not retry. */
import { CancelledFailure, Context } from "@temporalio/activity";
import { ApplicationFailure } from "@temporalio/common";
import { EpoxyError, ERRORS } from "../protocol/errors.ts";

const HEARTBEAT_EVERY_MS = 1_000;

/**
 * Sends a heartbeat with the activity's progress. The next attempt of the activity gets the last
 * progress that was sent.
 */
export type Heartbeat = (details: unknown) => void;

/**
 * Runs the body of one activity. Temporal retries it after an error, unless a retry would not help.
 * Heartbeats are sent all the time: without them, Temporal would notice a killed worker only when
 * the activity's whole time is over.
 */
export async function activity<T>(body: (heartbeat: Heartbeat) => Promise<T>): Promise<T> {
  const context = Context.current();
  let last: unknown = context.info.heartbeatDetails;
  const heartbeat = (details: unknown) => {
    last = details;
    context.heartbeat(details);
  };
  const timer = setInterval(() => context.heartbeat(last), HEARTBEAT_EVERY_MS);
  try {
    return await body(heartbeat);
  } catch (error) {
    if (error instanceof CancelledFailure || error instanceof ApplicationFailure) throw error;
    // The activity was cancelled, so the error only follows from that.
    if (context.cancellationSignal.aborted)
      throw await context.cancelled.catch((reason: unknown) => reason);
    if (error instanceof EpoxyError) {
      const final = !ERRORS[error.code].retryable && error.status < 500;
      throw ApplicationFailure.create({
        message: error.message,
        type: String(error.details["stepRefusal"] ?? error.code),
        nonRetryable: final,
        cause: error,
      });
    }
    throw error;
  } finally {
    clearInterval(timer);
  }
}

/**
 * A failure that is not retried, because it stays until a person or a new desired set changes
 * something.
 */
export function refused(message: string, type = "badRequest"): ApplicationFailure {
  return ApplicationFailure.nonRetryable(message, type);
}

/** Waits. Throws at once when the activity is cancelled or its worker stops. */
export async function sleep(ms: number): Promise<void> {
  await Context.current().sleep(ms);
}
