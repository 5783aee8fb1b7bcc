/** Classifies one datacenter, from what this machine and the other datacenters see of it. */
import { type Health, hasStoreFault, isOneOf } from "./member.ts";

/**
 * - `ready`: it serves requests, or it is a learner without problems.
 * - `catching up`: it votes, but refuses clients until it has executed its backlog.
 * - `no quorum`: its only problem is that it reaches too few voters.
 * - `not ready`: it runs, but cannot vote, for example because of its store.
 * - `not reached by peers`: it works and reaches the others, but they cannot connect to it, so it
 *   is in none of their quorums.
 * - `API unreachable`: it reports to its peers that it works, but this machine cannot use its API.
 * - `unreachable`: this machine cannot use its API, and the other datacenters do not confirm that
 *   it is down.
 * - `down`: it responds neither to this machine nor to the other datacenters.
 */
export type Condition =
  | "ready"
  | "catching up"
  | "no quorum"
  | "not ready"
  | "not reached by peers"
  | "API unreachable"
  | "unreachable"
  | "down";

/** The conditions of a voter that takes part in its peers' quorums. */
export const VOTING: readonly Condition[] = ["ready", "catching up", "API unreachable"];

export function classifyDatacenter(member: Health, all: readonly Health[]): Condition {
  const condition = conditionFromHere(member, all);
  return VOTING.includes(condition) && isMissedByPeers(member, all)
    ? "not reached by peers"
    : condition;
}

/**
 * Whether all other voters that run report that they do not reach it. Its own report proves nothing
 * about that, because it may come from the queried server. A voter without a working store loses
 * contact with all peers, so its report does not count.
 */
function isMissedByPeers({ id, status }: Health, all: readonly Health[]): boolean {
  // A datacenter that is being added responds to no heartbeat until it has joined.
  if (status === "joining" || status === "removed") return false;
  const isWitness = (each: Health) =>
    each.id !== id && each.votes && each.status !== "joining" && !hasStoreFault(each);
  const witnesses = all.filter(
    (each) => isWitness(each) && conditionFromHere(each, all) !== "down",
  );
  return witnesses.length > 0 && witnesses.every(({ hears }) => hears?.silent.includes(id));
}

function conditionFromHere(member: Health, all: readonly Health[]): Condition {
  const { reachable, foreign, problemCodes, ownProblemCodes } = member;
  if (reachable && !foreign) return member.ready ? "ready" : conditionBy(problemCodes, member);
  if (ownProblemCodes !== null) {
    const own = conditionBy(ownProblemCodes, member);
    return own === "ready" ? "API unreachable" : own;
  }
  if (foreign) return "not ready";
  const responds =
    member.refuses ||
    member.tlsHint !== null ||
    all.some(({ hears }) => hears?.heard.includes(member.id));
  return member.untold === null || responds ? "unreachable" : "down";
}

function conditionBy(codes: readonly string[], { votes }: Health): Condition {
  const problems = codes.filter((code) => votes || !isOneOf(code, "notVoter"));
  if (problems.length === 0) return "ready";
  if (problems.some((code) => !isOneOf(code, "noQuorum", "catchingUp"))) return "not ready";
  return problems.some((code) => isOneOf(code, "noQuorum")) ? "no quorum" : "catching up";
}
