/** Tells clients that this datacenter is a learner, so that they send their writes to a voter. */

import type { Replica } from "../../proposals/api.ts";
import type { Guard } from "../access/guards.ts";

const ROLE_HEADER = "epoxy-role";

/** It must precede any guard that may refuse a request. */
export function roleHeader(replica: Pick<Replica, "isLearner">): Guard {
  return (_request, reply) => {
    if (replica.isLearner()) reply.header(ROLE_HEADER, "learner");
  };
}
