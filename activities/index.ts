/**
 * The activities, which do the I/O of the workflows. Each may run twice, even at the same time: the
 * second run then changes nothing.
 */

import type { Replica } from "../proposals/api.ts";
import { stepRefusals } from "../protocol/errors.ts";
import type { ActivityDeps } from "./deps.ts";
import { refused } from "./failures.ts";
import { createLearningActivities } from "./learning.ts";
import { createMembershipActivities } from "./membership.ts";
import { createVoterActivities } from "./voters.ts";

export type Activities = ReturnType<typeof createActivities>;

export function createActivities(deps: ActivityDeps) {
  return forOneCluster(deps.replica, {
    ...createMembershipActivities(deps),
    ...createVoterActivities(deps),
    ...createLearningActivities(deps),
  });
}

/**
 * Lets each activity take a second argument: the id of the cluster that it is for. Another cluster
 * may have been restored under the same name while the activity waited for a retry. Without the id,
 * any cluster of the name runs it.
 */
function forOneCluster<A extends Readonly<Record<string, (input: never) => Promise<unknown>>>>(
  replica: Replica,
  activities: A,
): A {
  const guarded = Object.entries(activities).map(([name, run]) => [
    name,
    async (input: never, clusterId?: string) => {
      if (clusterId !== undefined && clusterId !== replica.report().clusterId)
        throw refused(
          `${name} is for cluster ${clusterId}, and another cluster has this name now`,
          stepRefusals.notCoordinator,
        );
      return run(input);
    },
  ]);
  return Object.fromEntries(guarded) as A;
}
