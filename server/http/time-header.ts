/**
 * Sends the time in every response, so that clients can put the hour in their idempotency keys:
 * spec/KEYS.md rule 12.
 */

import type { Replica } from "../../proposals/api.ts";
import type { Guard } from "../access/guards.ts";

/** In seconds. */
const TIME_HEADER = "epoxy-time";

export function timeHeader(replica: Pick<Replica, "time">): Guard {
  return (_request, reply) => {
    const nowMs = replica.time();
    if (nowMs !== null) reply.header(TIME_HEADER, String(Math.floor(nowMs / 1_000)));
  };
}
