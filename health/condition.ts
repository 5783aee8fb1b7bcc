/** Classifies one datacenter, from what this machine and the other datacenters see of it. */
import type { Health } from "./member.ts";

/**
 * - `ready`: it serves requests, or it is a learner without problems.
 * - `catching up`: it votes, but refuses clients until it has executed its backlog.
 * - `no quorum`: its only problem is that it reaches too few voters.
 * - `not ready`: it runs, but cannot vote, for example because of its store.
 * - `API unreachable`: it reports to its peers that it works, but this machine cannot use its API.
 * - `unreachable`: this machine cannot use its API, and the other datacenters do not confirm that it is down.
 * - `down`: it responds neither to this machine nor to the other datacenters.
 */
export type Condition = "ready" | "catching up" | "no quorum" | "not ready" | "API unreachable" | "unreachable" | "down";

/** `/readyz` gives its reasons only as text, so these patterns must match every released server. */
const NO_QUORUM = /voters can be reached/;
const BEHIND = /has yet to execute/;
const NOT_A_VOTER = /^this replica (is joining|is learning|was removed)/;

export function conditionOf(member: Health, all: readonly Health[]): Condition {
  const { reachable, foreign, problems, ownProblems } = member;
  if (reachable && !foreign) return member.ready ? "ready" : conditionBy(problems, member);
  if (ownProblems !== null) {
    const own = conditionBy(ownProblems, member);
    return own === "ready" ? "API unreachable" : own;
  }
  if (foreign) return "not ready";
  const responds = member.refuses || member.tlsHint !== null || all.some(({ hears }) => hears?.heard.includes(member.id));
  return member.untold === null || responds ? "unreachable" : "down";
}

function conditionBy(reasons: readonly string[], { votes }: Health): Condition {
  const problems = reasons.filter((reason) => votes || !NOT_A_VOTER.test(reason));
  if (problems.length === 0) return "ready";
  if (problems.some((problem) => !NO_QUORUM.test(problem) && !BEHIND.test(problem))) return "not ready";
  return problems.some((problem) => NO_QUORUM.test(problem)) ? "no quorum" : "catching up";
}
