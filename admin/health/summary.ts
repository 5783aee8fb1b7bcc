/**
 * The one line of `status`, `doctor` and the console that says what is wrong with the cluster, and
 * what that means for writes.
 */
import type { ClusterResponse } from "../../epoxy-client/src/core/types.ts";
import { type Condition, classifyDatacenter, VOTING } from "./condition.ts";
import { formatNames } from "./format.ts";
import { hasManyLearners } from "./learners.ts";
import { type Health, hasLostRecords } from "./member.ts";

/**
 * `degraded`: writes work, but a datacenter has a problem. `unavailable`: no voter is known to
 * accept writes.
 */
export type Summary = {
  readonly state: "healthy" | "degraded" | "unavailable";
  readonly text: string;
};

type Classified = Health & { readonly condition: Condition };
type Effect = { readonly writable: boolean; readonly text: string };

/** How the user gets to another datacenter. */
const ELSEWHERE = { command: "with --api URL", console: "by opening its console" } as const;
export const REMOVED = {
  command: "this datacenter was removed. Stop it, and give the address of a member with --api URL",
  console:
    "this datacenter was removed, so its keys and leases are out of date. Stop it, and open the console of a member",
} as const;

export function summarizeHealth(
  { replica }: Pick<ClusterResponse, "replica">,
  health: readonly Health[],
  shownIn: "command" | "console" = "command",
): Summary {
  // The members refuse its requests, so they would all seem to be down.
  if (replica.status === "removed") return { state: "unavailable", text: REMOVED[shownIn] };
  const elsewhere = ELSEWHERE[shownIn];
  if (health.length === 0)
    return {
      state: "unavailable",
      text: `this datacenter is in no cluster: it waits for \`epoxy init\`, \`epoxy members add\` or \`epoxy members rejoin\`. Choose another one ${elsewhere}`,
    };
  const members = health.map((member) => ({
    ...member,
    condition: classifyDatacenter(member, health),
  }));
  const voters = members.filter(({ votes }) => votes);
  const { writable, text } = effectOnWrites(voters, elsewhere);
  const faults = faultsOf(members, writable);
  const allReady =
    voters.length === 1 ? "the only voter is ready" : `all ${voters.length} voters are ready`;
  const cause = faults.length > 0 ? [faults.join(", ")] : writable ? [allReady] : [];
  const state = writable ? (faults.length > 0 ? "degraded" : "healthy") : "unavailable";
  return { state, text: [...cause, text, ...missingWorkers(health)].join("; ") };
}

/**
 * Reads and writes need no worker, so a missing one does not change the state, just as an outage of
 * Temporal does not.
 */
function missingWorkers(members: readonly Health[]): string[] {
  const names = members.filter(({ hasWorker }) => hasWorker === false).map(nameOf);
  return names.length === 0
    ? []
    : [`${listed(names, "and")} ${names.length === 1 ? "has" : "have"} no worker`];
}

/**
 * @param hasQuorum without a quorum, `no quorum` is the effect of other faults, and is not listed
 *   as one
 */
function faultsOf(members: readonly Classified[], hasQuorum: boolean): string[] {
  const fault = (applies: (member: Classified) => boolean, singular: string, plural: string) => {
    const faulty = members.filter(applies);
    return faulty.length === 0
      ? []
      : [`${listed(namesWithRoles(faulty), "and")} ${faulty.length === 1 ? singular : plural}`];
  };
  const is = (wanted: Condition, text: string = wanted) =>
    fault(({ condition }) => condition === wanted, `is ${text}`, `are ${text}`);
  const has = (applies: (member: Classified) => boolean, text: string) =>
    fault(applies, `has ${text}`, `have ${text}`);
  const isUp = ({ condition }: Classified) => VOTING.includes(condition);
  // Peers that are down or partitioned are already listed. This finds a broken link between two
  // working datacenters.
  const missesPeer = ({ hears }: Classified) =>
    members.some((peer) => peer.votes && isUp(peer) && hears?.silent.includes(peer.id));
  return [
    ...is("down"),
    ...is("unreachable", "unreachable from here"),
    ...fault(
      (member) => member.condition === "not ready" && !hasLostRecords(member),
      "is not ready",
      "are not ready",
    ),
    ...has(hasLostRecords, "lost records"),
    ...(hasQuorum ? is("no quorum", "partitioned from the other voters") : []),
    ...fault(
      ({ condition }) => condition === "not reached by peers",
      "is not reached by its peers",
      "are not reached by their peers",
    ),
    ...is("catching up"),
    ...is("API unreachable", "up but unreachable from here"),
    ...has(
      (member) => member.votes && isUp(member) && missesPeer(member),
      "lost contact with a voter",
    ),
    ...has(({ stalls }) => stalls.some(({ kind }) => kind === "execution"), "stalled execution"),
    ...has(isFrozen, "a frozen epoch"),
    ...has(({ warnings = [] }) => warnings.length > 0, "a warning about the store"),
    ...has(({ settingsProblems = [] }) => settingsProblems.length > 0, "invalid settings"),
  ];
}

/** Many learners share one entry, so that a voter among them is not overlooked. */
function namesWithRoles(members: readonly Health[]): string[] {
  if (!hasManyLearners(members))
    return members.map(({ name, votes }) => (votes ? name : `${name} (not a voter)`));
  const learners = members.filter(({ votes }) => !votes).map(nameOf);
  return [
    ...members.filter(({ votes }) => votes).map(nameOf),
    `${learners.length} learners (${formatNames(learners)})`,
  ];
}

function effectOnWrites(voters: readonly Classified[], elsewhere: string): Effect {
  const having = (...conditions: readonly Condition[]) =>
    voters.filter(({ condition }) => conditions.includes(condition));
  const stopped = (advice: string) => ({ writable: false, text: `writes have stopped: ${advice}` });
  const majority = Math.floor(voters.length / 2) + 1;
  const voting = having(...VOTING);
  const unknown = having("unreachable");
  // If no voter has a quorum, those that wait for one will vote as soon as enough others are back.
  const usable = voting.length > 0 ? voting : having("no quorum");
  const ifDown =
    unknown.length === 0
      ? ""
      : `if ${listed(unknown.map(nameOf), "and")} ${unknown.length === 1 ? "is" : "are"} down, `;
  if (voters.length === 0)
    return {
      writable: false,
      text: `no voter is known here: choose another datacenter ${elsewhere}`,
    };
  // A voter that its peers do not reach helps none of them, but its own requests can still get a
  // quorum.
  const [unreached] = having("not reached by peers");
  if (voting.length === 0 && unreached !== undefined)
    return { writable: true, text: `${unreached.name} still reports a quorum` };
  // A voter without a quorum of its own, or with lost records, still votes for the peers that reach
  // it.
  const notServing = voters.filter(
    (voter) => voter.condition === "no quorum" || hasLostRecords(voter),
  );
  const reachedBy = ({ hears }: Classified) =>
    notServing.filter(({ id }) => hears?.heard.includes(id));
  const [stillVoting = []] = voting.map(reachedBy).sort((one, other) => other.length - one.length);
  const failed = voters.filter((voter) => ![...usable, ...stillVoting, ...unknown].includes(voter));
  // "Repair" could be taken for emptying stores that have the last copies.
  const remedy = failed.some(hasLostRecords)
    ? "follow docs/operating/recovery.md#lost-records"
    : recovery([...failed, ...unknown], majority - usable.length - stillVoting.length);
  // From the minority side of a partition, a working majority looks the same as one that is down.
  const unlessPartition =
    having("down").length >= majority
      ? " (if this is a network partition, they may still accept writes)"
      : "";
  if (usable.length + stillVoting.length + unknown.length < majority)
    return stopped(`${remedy}${unlessPartition}`);
  if (voting.length === 0) {
    if (usable.length >= majority)
      return stopped("the voters cannot reach each other, so check the network between them");
    return { writable: false, text: `${ifDown}writes have stopped: ${remedy}` };
  }
  if (voting.every(isFrozen))
    return stopped("the change of voters is stuck, and `epoxy doctor` gives the cause");
  // A voter that was left behind responds, but votes only after its resync.
  const current = [
    ...voting,
    ...stillVoting.filter((voter) => voting.length > 1 && hasLostRecords(voter)),
  ].filter(({ lag }) => lag?.state !== "leftBehind");
  const spare = current.length - majority;
  if (spare < 0) return { writable: true, text: `${voting[0]?.name} still reports a quorum` };
  const more = current.length < voters.length ? " more" : "";
  if (spare === 0) return { writable: true, text: `${ifDown}one${more} failure stops writes` };
  return {
    writable: true,
    text: `${ifDown}writes survive ${spare}${more} ${spare === 1 ? "failure" : "failures"}`,
  };
}

/** What brings back a majority: "start dc-2 or dc-3", "repair 2 of dc-3, dc-4 and dc-5". */
function recovery(failed: readonly Classified[], needed: number): string {
  const verb = failed.every(({ condition }) => condition === "down" || condition === "unreachable")
    ? "start"
    : "repair";
  const names = failed.map(nameOf);
  if (needed === 1) return `${verb} ${listed(names, "or")}`;
  return `${verb} ${needed < names.length ? `${needed} of ` : ""}${listed(names, "and")}`;
}

function isFrozen({ stalls }: Health): boolean {
  return stalls.some(({ kind }) => kind === "epoch");
}

function nameOf({ name }: Health): string {
  return name;
}

function listed(names: readonly string[], conjunction: "and" | "or"): string {
  return names.length < 2
    ? names.join("")
    : `${names.slice(0, -1).join(", ")} ${conjunction} ${names.at(-1)}`;
}
