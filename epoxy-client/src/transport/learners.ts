/** Decides which calls a learner may serve (spec/CLIENT.md steps 13 to 15). */
import { NothingHappened, type RequestError } from "../core/errors.ts";
import type { Received } from "./http.ts";
import type { Call, EndpointResponse, Outcome } from "./outcome.ts";

const needsVoter = "needsVoter";
const addVoter = "add the address of a voter to the endpoints, or check that one is reachable";

export function isFromLearner({ headers }: Pick<Received, "headers">): boolean {
  return headers["epoxy-role"] === "learner";
}

export function isForVoter<T>({ effect, needs }: Call<T>, readFromLearners: boolean): boolean {
  if (effect !== "read" || needs === "proposal") return true;
  return !readFromLearners && (needs === "optimistic" || needs === "bounded");
}

/** Whether a learner has refused the call because of its role, and not because of its health. */
export function isRoleRefusal({ code, details }: RequestError): boolean {
  return code === "notReady" && details["reason"] === needsVoter;
}

/**
 * Discards the result of a read that may miss the client's own writes, and adds the remedy to a
 * refusal that any voter would have served.
 */
export function outcomeAtLearner<T>(
  outcome: Outcome<T>,
  { endpoint }: EndpointResponse,
  what: Call<T>,
  readFromLearners: boolean,
): Outcome<T> {
  const forVoter = isForVoter(what, readFromLearners);
  if ("result" in outcome) {
    if (!forVoter || !(what.needs === "optimistic" || what.needs === "bounded")) return outcome;
    return new NothingHappened({
      code: "notReady",
      message: `${endpoint} is a learner, where this read may miss the client's own writes: allow that with readFromLearners (--read-from-learners), read linearizably, or ${addVoter}`,
      status: 503,
      endpoint,
      details: { reason: needsVoter },
    });
  }
  const isRefused = outcome.code === "notReady" && (forVoter || isRoleRefusal(outcome));
  if (!isRefused) return outcome;
  return new NothingHappened({
    ...outcome,
    message: `${outcome.message}. ${endpoint} is a learner: ${addVoter}`,
    details: { reason: needsVoter, ...outcome.details },
  });
}
