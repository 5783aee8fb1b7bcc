/** The activity that changes the voters. */
import { Context } from "@temporalio/activity";
import { about } from "../proposals/core/log-subject.ts";
import { EpoxyError, stepRefusals } from "../protocol/errors.ts";
import { replicaId } from "../protocol/ids.ts";
import { wantedVoters } from "../protocol/members.ts";
import type { ReplicaId } from "../protocol/types.ts";
import type { ActivityDeps } from "./deps.ts";
import { activity, refused } from "./failures.ts";
import { checkCoordinator } from "./membership.ts";
import type { ClusterView } from "./view.ts";
import { viewOf } from "./view.ts";

const CHANGE_TIMEOUT_MS = 20_000;
/**
 * The changed cluster. `stepsMs` has the milliseconds that each step took in this process. It is
 * absent if nothing was changed.
 */
export type VotersChanged = ClusterView & { readonly stepsMs?: Readonly<Record<string, number>> };

export function createVoterActivities({ replica, log, failpoint }: ActivityDeps) {
  return {
    /**
     * Freezes, closes, drains and activates, without a call to Temporal between these steps. The
     * old voters decide the result, so the activity may be repeated, also by another process or at
     * the same time. If an epoch after `epoch` already has other voters than these, it changes
     * nothing, and the workflow plans again from the result.
     */
    async changeVoters(input: {
      readonly epoch: number;
      readonly voters: readonly number[];
    }): Promise<VotersChanged> {
      return activity(async (heartbeat) => {
        heartbeat({ phase: "freezing" });
        failpoint?.("change of voters begun");
        const members = await replica.changeMembers(() => null, CHANGE_TIMEOUT_MS);
        const before = await viewOf(replica, members);
        // A replica may be removed while an epoch with its vote is being decided. It is no member
        // then, so no request can make it leave. It is left out here.
        const isRemovedVoter = (id: ReplicaId) =>
          members.removed.includes(id) && before.voters.includes(id);
        const wanted = input.voters.map(replicaId).filter((id) => !isRemovedVoter(id));
        const same = JSON.stringify(before.voters) === JSON.stringify(wanted);
        checkCoordinator(replica, members);
        if (before.epoch !== input.epoch && !same) return before;
        // A change that was cancelled leaves the epoch as it was, so the epoch alone would let a
        // restored run make it (RECONFIGURE 1b).
        const isUnrecorded = (id: number) =>
          wanted.includes(replicaId(id)) !== before.voters.includes(id) &&
          wanted.includes(replicaId(id)) !== wantedVoters(members).includes(replicaId(id));
        if ([...wanted, ...before.voters].some(isUnrecorded))
          throw refused("the members do not record these voters", stepRefusals.notCoordinator);
        const watch = stopwatch();
        const options = {
          timeoutMs: CHANGE_TIMEOUT_MS,
          signal: Context.current().cancellationSignal,
          onPhase: (phase: string) => heartbeat({ phase, stepsMs: watch.next(phase) }),
        };
        try {
          const epoch = await replica.changeVoters(wanted, options);
          failpoint?.("live, not reported");
          about(log, { epoch }).info(
            { voters: wanted, stepsMs: watch.next(null) },
            "the voters were changed",
          );
        } catch (error) {
          // Not retried with the same voters: other replicas may become ready in the meantime, with
          // which the change is possible.
          if (error instanceof EpoxyError && error.details["away"] !== undefined)
            throw refused(error.message, stepRefusals.votersAway);
          throw error;
        }
        return { ...(await viewOf(replica, members)), stepsMs: watch.next(null) };
      });
    },
  };
}

/** Measures steps that follow one another. The times of a step that is repeated are added up. */
function stopwatch() {
  const stepsMs: Record<string, number> = {};
  let current: string | null = null;
  let sinceMs = performance.now();
  return {
    /**
     * Ends the current step and starts the next one, or none if `step` is null.
     * @returns the times of the steps that have ended
     */
    next(step: string | null): Readonly<Record<string, number>> {
      const nowMs = performance.now();
      if (current !== null)
        stepsMs[current] = Math.round((stepsMs[current] ?? 0) + nowMs - sinceMs);
      current = step;
      sinceMs = nowMs;
      return { ...stepsMs };
    },
  };
}
