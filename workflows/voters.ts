/**
 * The only code that changes epochs. It batches the fibers' requests to join or leave the voters,
 * and carries them out one epoch at a time.
 */
import { CancellationScope, condition, isCancellation } from "@temporalio/workflow";
import { stepRefusals } from "../protocol/errors.ts";
import { OPTIONS, retryUntilDone, type StepFailure, StepRefused } from "./calls.ts";
import {
  type Coordination,
  datacenterName,
  patchPlan,
  plannable,
  refresh,
  setError,
  takeVoters,
  type VoterRequest,
} from "./coordination.ts";
import { type NextStep, plannedVoters } from "./plan.ts";

/** A fiber at one of these steps will soon request a change of the voters. */
const STEPS_BEFORE_REQUEST: readonly NextStep["kind"][] = ["check", "learn", "markLeaving"];

/** Runs until this run of the coordinator closes. */
export async function changeVotersOnRequest(c: Coordination): Promise<void> {
  let backoffMs = 0;
  while (!c.closing) {
    await condition(() => c.closing || c.voterRequests.size > 0);
    await condition(() => c.closing || !moreRequestsAreNear(c), c.timing.batchMs, {
      summary: "collect changes of the voters for one epoch",
    });
    const requests = [...c.voterRequests].filter(([, request]) => request.refusal === null);
    const ids = (kind: VoterRequest["kind"]) =>
      requests.filter(([, request]) => request.kind === kind).map(([, request]) => request.id);
    patchPlan(c);
    const target = c.closing ? null : plannedVoters(plannable(c), ids("join"), ids("leave"));
    if (target === null) {
      const seen = c.wake;
      await condition(() => c.closing || c.wake !== seen);
      continue;
    }
    c.changingVoters = true;
    c.wake += 1;
    let lacksQuorum = false;
    try {
      lacksQuorum = (await changeTo(c, target, requests)) === "away";
    } finally {
      c.changingVoters = false;
      c.wake += 1;
    }
    backoffMs = lacksQuorum
      ? Math.min(c.timing.failedHoldMs, Math.max(c.timing.retryFirstMs, 2 * backoffMs))
      : 0;
    // A worker that has just started may not have reached any peer yet, so the first retries follow
    // soon. A new request ends the wait.
    const before = openRequests(c);
    if (lacksQuorum)
      await condition(() => c.closing || openRequests(c) !== before, backoffMs, {
        summary: "wait until enough of the next voters are available",
      });
  }
}

function openRequests(c: Coordination): string {
  return JSON.stringify(
    [...c.voterRequests]
      .filter(([, request]) => request.refusal === null)
      .map(([desiredId, { kind }]) => [desiredId, kind]),
  );
}

/**
 * Whether a fiber without an error will soon request a change too. Both changes then fit into one
 * epoch.
 */
function moreRequestsAreNear(c: Coordination): boolean {
  return [...c.fibers.values()].some(
    (f) =>
      !f.done &&
      f.error === null &&
      !c.voterRequests.has(f.desiredId) &&
      f.step !== null &&
      STEPS_BEFORE_REQUEST.includes(f.step.kind),
  );
}

async function changeTo(
  c: Coordination,
  voters: readonly number[],
  requests: readonly (readonly [string, VoterRequest])[],
): Promise<"tried" | "away"> {
  const withdrawn = () =>
    c.closing ||
    requests.some(([desiredId, request]) => c.voterRequests.get(desiredId) !== request);
  const onError = (failure: StepFailure) => {
    for (const [desiredId] of requests) {
      const fiber = c.fibers.get(desiredId);
      if (fiber !== undefined) setError(c, fiber, failure);
    }
  };
  const { clusterId, epoch } = plannable(c).view;
  const summary = `change the voters to ${voters.map((id) => datacenterName(c, id)).join(", ")} (epoch ${epoch + 1})`;
  const scope = new CancellationScope();
  const activity = scope.run(() =>
    retryUntilDone({
      timing: c.timing,
      clusterId,
      options: OPTIONS.voters,
      summary,
      run: (a) => a.changeVoters({ epoch, voters }),
      onError,
    }),
  );
  try {
    await scope.run(() => Promise.race([activity, condition(withdrawn)]));
    scope.cancel();
    takeVoters(c, await activity);
  } catch (error) {
    scope.cancel();
    if (error instanceof StepRefused && error.code === stepRefusals.votersAway) {
      onError(error);
      return "away";
    }
    if (error instanceof StepRefused) {
      for (const [, request] of requests)
        request.refusal = { code: error.code, message: error.message };
      return "tried";
    }
    if (!isCancellation(error)) throw error;
    // The change was cancelled halfway. The epoch may have been decided before that, so the cluster
    // is read again.
    if (!c.closing) await refresh(c, onError);
  }
  return "tried";
}
