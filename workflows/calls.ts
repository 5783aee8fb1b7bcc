/** Calls activities until they succeed, and reports the last error to where people see it. */

import { ApplicationFailure, RetryState, TimeoutFailure } from "@temporalio/common";
import {
  ActivityCancellationType,
  ActivityFailure,
  type ActivityOptions,
  isCancellation,
  log,
  proxyActivities,
} from "@temporalio/workflow";
import type { Activities } from "../activities/index.ts";
import type { Timing } from "./messages.ts";

/** Why an activity failed. `code` is the type of its failure in Temporal. */
export type StepFailure = { readonly code: string; readonly message: string };

/**
 * An activity refused a step, and a retry would not help: the desired set or the cluster must
 * change first.
 */
export class StepRefused extends Error {
  override readonly name = "StepRefused";
  readonly code: string;
  constructor(code: string, message: string) {
    super(message);
    this.code = code;
  }
}

/**
 * Temporal retries an activity without notifying the workflow. So each round has only this many
 * attempts, after which the workflow sees the error.
 */
const ROUND_ATTEMPTS = [2, 8, 30, 120] as const;

/** A summary is one line in Temporal's UI, but a URL or a list of voters may be long. */
const SUMMARY_CHARACTERS_MAX = 200;

const FIVE_SECONDS = {
  startToCloseTimeout: "5 seconds",
  cancellationType: ActivityCancellationType.TRY_CANCEL,
} as const;
/**
 * Activities send a heartbeat every second. Without one for this long, the activity's worker has
 * ended.
 */
const heartbeatTimeout = "5 seconds";
/** For each kind of activity: how long it may take, and how long it may go without a heartbeat. */
export const OPTIONS = {
  query: FIVE_SECONDS,
  /** The peer signals its own Temporal before it replies. */
  notify: {
    startToCloseTimeout: "15 seconds",
    heartbeatTimeout,
    cancellationType: ActivityCancellationType.TRY_CANCEL,
  },
  /**
   * The workflow needs the result even if it cancelled the activity: what the activity did before
   * stays done.
   */
  change: {
    startToCloseTimeout: "15 seconds",
    heartbeatTimeout,
    cancellationType: ActivityCancellationType.WAIT_CANCELLATION_COMPLETED,
  },
  voters: {
    startToCloseTimeout: "1 minute",
    heartbeatTimeout,
    cancellationType: ActivityCancellationType.WAIT_CANCELLATION_COMPLETED,
  },
  snapshot: {
    startToCloseTimeout: "10 minutes",
    // Storing a page can keep a small machine busy for a while.
    heartbeatTimeout: "15 seconds",
    cancellationType: ActivityCancellationType.WAIT_CANCELLATION_COMPLETED,
  },
} as const satisfies Record<string, ActivityOptions>;

export type Call<T> = {
  readonly timing: Timing;
  /** The id of the only cluster that may run it. Without it, any cluster of this name may. */
  readonly clusterId?: string;
  readonly options: ActivityOptions;
  /** The activity's text in the timeline of Temporal's UI. */
  readonly summary: string;
  readonly run: (activities: Activities) => Promise<T>;
  readonly onError: (failure: StepFailure) => void;
};

/**
 * Runs an activity until it succeeds, without a limit.
 *
 * @throws StepRefused when a retry would not help
 */
export async function retryUntilDone<T>({
  timing,
  clusterId,
  options,
  summary,
  run,
  onError,
}: Call<T>): Promise<T> {
  for (let round = 0; ; round++) {
    const maximumAttempts = ROUND_ATTEMPTS[Math.min(round, ROUND_ATTEMPTS.length - 1)] ?? 1;
    // From the third round on, the retries keep the longest interval, which the rounds before have
    // reached.
    const initialInterval = round < 2 ? timing.retryFirstMs : timing.retryMaxMs;
    const retry = {
      initialInterval,
      backoffCoefficient: 2,
      maximumInterval: timing.retryMaxMs,
      maximumAttempts,
    };
    try {
      return await run(
        activitiesFor(clusterId, { ...options, retry, summary: shortened(summary) }),
      );
    } catch (error) {
      if (isCancellation(error) || !(error instanceof ActivityFailure)) throw error;
      const { code, message, final } = describe(error);
      if (final) throw new StepRefused(code, message);
      onError({ code, message });
    }
  }
}

function shortened(summary: string): string {
  const characters = [...summary];
  return characters.length > SUMMARY_CHARACTERS_MAX
    ? `${characters.slice(0, SUMMARY_CHARACTERS_MAX - 1).join("")}…`
    : summary;
}

/**
 * Runs an activity that nothing depends on, with at most two attempts. Its failure is only logged.
 */
export async function tryBriefly(
  clusterId: string,
  summary: string,
  run: (activities: Activities) => Promise<void>,
): Promise<void> {
  try {
    await run(
      activitiesFor(clusterId, {
        ...OPTIONS.query,
        scheduleToCloseTimeout: "10 seconds",
        retry: { maximumAttempts: 2 },
        summary,
      }),
    );
  } catch (error) {
    if (isCancellation(error) || !(error instanceof ActivityFailure)) throw error;
    log.info("a step failed, and is left out", { step: summary, error: describe(error).message });
  }
}

/**
 * Each activity also gets the cluster's id, so that another cluster of the same name refuses it:
 * see activities/index.ts.
 */
function activitiesFor(clusterId: string | undefined, options: ActivityOptions): Activities {
  const all = proxyActivities<Activities>(options);
  if (clusterId === undefined) return all;
  type Named = (input: unknown, clusterId: string) => Promise<unknown>;
  return new Proxy(all, {
    get: (_, name: keyof Activities) => (input: unknown) => (all[name] as Named)(input, clusterId),
  });
}

function describe(failure: ActivityFailure): StepFailure & { readonly final: boolean } {
  const final = failure.retryState === RetryState.NON_RETRYABLE_FAILURE;
  const cause = failure.cause;
  if (cause instanceof ApplicationFailure)
    return { code: cause.type ?? "internal", message: cause.message, final };
  if (cause instanceof TimeoutFailure)
    return { code: "requestTimeout", message: `${failure.activityType} timed out`, final: false };
  return { code: "internal", message: cause?.message ?? failure.message, final };
}
