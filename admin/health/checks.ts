/** The checks of `epoxy doctor` and the console that need no I/O. */
import type { ClusterResponse } from "../../epoxy-client/src/core/types.ts";
import { classifyDatacenter } from "./condition.ts";
import { coordinatorName } from "./describe-change.ts";
import { type Finding, failure, finding, warning } from "./finding.ts";
import { formatIds, formatNames } from "./format.ts";
import { checkLag, checkPurging, checkRoomForLog, checkSpace } from "./growth-checks.ts";
import {
  type Advisory,
  type Health,
  hasLostRecords,
  hasStoreFault,
  namesByStore,
  reachesQuorum,
  WORKER_REMEDY,
} from "./member.ts";

/**
 * Whether to report what the servers know of these services, because they are not checked directly.
 */
export type FromServers = { readonly store: boolean; readonly temporal: boolean };
type Options = { readonly certificates: readonly Finding[]; readonly fromServers: FromServers };

const clockAheadSecondsMax = 2;
/** The names of the checks for those advisories that are not about the store. */
const SUBJECTS: ReadonlyMap<string, string> = new Map([
  ["clockSkew", "clock skew"],
  ["serversConflict", "servers"],
  ["jwksUnavailable", "identities"],
  ["workflowFailing", "workflow"],
]);

const NON_MEMBER = finding(
  "datacenter that was asked",
  false,
  "joining: it is in no cluster",
  "a new datacenter waits for `epoxy init` or `epoxy members add`. One that was a member has lost its storage: run `epoxy doctor` at another datacenter, with --api URL",
);
/** The only finding of a removed datacenter, which knows nothing about the members' health. */
const REMOVAL = finding(
  "datacenter that was asked",
  false,
  "removed: it is in no cluster",
  "it serves local reads of old data until you stop it. To add it again, empty its store first",
);

export function clusterFindings(
  cluster: ClusterResponse,
  members: readonly Health[],
  { certificates, fromServers }: Options,
): Finding[] {
  if (cluster.replica.status === "removed") return [REMOVAL];
  const epochs = new Set(
    members
      .filter((each) => each.epoch !== null && each.status === "active")
      .map((each) => each.epoch),
  );
  // A ready voter reaches a quorum.
  const hasQuorum = members.some((each) => each.votes && reachesQuorum(each));
  const isCoordinatorGone = members.some((each) => each.id === cluster.coordinator && isGone(each));
  const isCoordinatorFailing = members.some(
    ({ id, advisories }) => id === cluster.coordinator && advisories?.some(isWorkflowFailure),
  );
  const findings = [
    ...members.flatMap((each) => [
      ...checkMember(each, { cluster, members, hasQuorum }),
      ...checkWorker(each),
      ...checkStalls(each),
    ]),
    ...certificates,
    ...members.flatMap(checkSettings),
    ...members.flatMap(checkAdvisories),
    ...checkDifferences(members),
    ...members.flatMap((each) => [
      ...checkLag(checkNameOf(each), each),
      ...checkSpace(checkNameOf(each), each),
    ]),
    ...checkVersions(members),
    checkFormat(cluster, members),
    ...checkRoomForLog(members),
    ...checkTombstones(cluster),
    ...checkPurging(cluster, members),
    finding(
      "epochs",
      epochs.size <= 1,
      [...epochs].join(", "),
      "a datacenter in an older epoch catches up by itself; if it does not, see its log",
    ),
    ...(fromServers.store ? storesByServers(members) : []),
    ...(fromServers.temporal ? temporalByServers(cluster) : []),
  ];
  if (cluster.replica.status === "joining") findings.push(NON_MEMBER);
  else if (cluster.reconfiguration !== null || !(isCoordinatorGone || isCoordinatorFailing))
    findings.push(checkReconfiguration(cluster, hasQuorum));
  return findings;
}

/** The name of a datacenter's main check, with which its other checks begin. */
export function checkNameOf({ id, name }: Pick<Health, "id" | "name">): string {
  return `datacenter ${id} (${name})`;
}

/**
 * It responds at neither address. That is one finding, so its effects on other checks are not
 * reported again.
 */
function isGone({ reachable, refuses, tlsHint, ownProblems }: Health): boolean {
  return !reachable && !refuses && tlsHint === null && ownProblems === null;
}

/**
 * A server is ready only while its store is durable and has free space, and it reports the store's
 * other problems as warnings.
 */
function storesByServers(members: readonly Health[]): Finding[] {
  const healthy = members.filter(
    ({ ready, warnings = [], advisories = [] }) =>
      ready && warnings.length === 0 && advisories.every(({ code }) => SUBJECTS.has(code)),
  );
  return namesByStore(healthy).map(([store, names]) =>
    finding(store, true, `no problem reported by ${formatNames(names)}`, ""),
  );
}

/**
 * The state of changes comes from a query to the coordinator's workflow, which needs its Temporal
 * and a worker.
 */
function temporalByServers(cluster: ClusterResponse): Finding[] {
  // A datacenter in no cluster may see the coordinator of another one in a shared Temporal.
  if (cluster.reconfiguration === null || cluster.coordinator === null) return [];
  return [finding("Temporal", true, `runs the coordinator in ${coordinatorName(cluster)}`, "")];
}

function checkReconfiguration(cluster: ClusterResponse, hasQuorum: boolean): Finding {
  const { reconfiguration } = cluster;
  if (reconfiguration === null)
    return finding(
      "reconfiguration",
      false,
      "not known",
      `${coordinatorName(cluster)} has the coordinator: check that it responds, and that its Temporal and a worker run there${hasQuorum ? ". Reads and writes still work" : ""}`,
    );
  const isLate =
    reconfiguration.phase !== "settled" && Date.now() - reconfiguration.since > 3_600_000;
  return finding(
    "reconfiguration",
    !isLate,
    reconfiguration.phase,
    "a change has been in progress for over an hour: `epoxy members` shows what it waits for, `epoxy members cancel` cancels it",
  );
}

const noQuorum =
  'No reachable voter has a quorum, so members cannot be changed now. If a majority is lost for good: docs/operating/recovery.md, "Lost quorum"';

type Survey = {
  readonly cluster: ClusterResponse;
  readonly members: readonly Health[];
  readonly hasQuorum: boolean;
};

function checkMember(member: Health, survey: Survey): Finding[] {
  const { cluster, members, hasQuorum } = survey;
  const { coordinator, reconfiguration } = cluster;
  const isSettled = reconfiguration?.phase === "settled";
  const name = checkNameOf(member);
  const takeover =
    member.id === coordinator
      ? "epoxy --api URL members takeover (URL: the datacenter that takes over the coordinator), then "
      : "";
  if (member.refuses)
    return [
      finding(
        name,
        false,
        member.problems.join("; "),
        "it responds, but refuses this request: if it is for the token, give its servers the same tokens as the others",
      ),
    ];
  if (member.tlsHint !== null)
    return [finding(name, false, member.problems.join("; "), member.tlsHint)];
  if (classifyDatacenter(member, members) === "not reached by peers") {
    const peerUrl = cluster.replicas.find(({ id }) => id === member.id)?.peerUrl;
    const remedy =
      'check the network and its peer port, and their logs for the reason. If its address has changed: docs/operating/members.md, "Move to another address"';
    const unreached = finding(name, false, `its peers do not reach it at ${peerUrl}`, remedy);
    // A wrong clock or a store's warning may be the cause.
    return member.reachable
      ? [unreached, ...checkRunning(name, member, survey).filter(({ check }) => check !== name)]
      : [unreached];
  }
  if (!member.reachable) {
    // The cause names the address that was tried, which for the console is the peer address.
    const start = "start its servers, or repair the connection to them";
    const replace = `${takeover}epoxy members replace ${member.id} … (docs/operating/recovery.md, "Lost region")`;
    const found = `${classifyDatacenter(member, members) === "down" ? `${member.name} is down: ` : ""}${member.problems.join("; ")}`;
    const evidence = members.some(({ hears }) => hears?.heard.includes(member.id))
      ? "its peers reach it"
      : "it runs";
    if (!isGone(member))
      return [
        finding(
          name,
          false,
          found,
          `${evidence}, so check the connection from here to ${member.apiUrl}`,
        ),
      ];
    const waits =
      member.id === coordinator && reconfiguration === null
        ? "it has the coordinator, so membership changes wait: "
        : "";
    return [
      finding(
        name,
        false,
        found,
        hasQuorum
          ? `${waits}${start}; if it is lost for good: ${replace}`
          : `${start}. ${noQuorum}`,
      ),
    ];
  }
  // A voter cannot be joining, nor can any member while no change is in progress. If one says so,
  // its storage was wiped.
  if (member.status === "joining" && (member.votes || isSettled))
    return [
      finding(
        name,
        false,
        `joining, although ${member.votes ? "it is a voter" : "no membership change is in progress"}: its storage was wiped`,
        hasQuorum
          ? `epoxy members rejoin ${member.name} (docs/operating/recovery.md, "Lost disk")`
          : `start the others. ${noQuorum}`,
      ),
    ];
  return checkRunning(name, member, survey);
}

function checkRunning(name: string, member: Health, { members }: Survey): Finding[] {
  const isOut = (each: Health) => isGone(each) || hasStoreFault(each);
  // A datacenter with an empty store, whether new or wiped, responds to no heartbeat.
  const isExcused = (each: Health) =>
    isOut(each) ||
    each.status === "joining" ||
    classifyDatacenter(each, members) === "not reached by peers";
  const excused = members.filter(isExcused).map(({ id }) => id);
  const voters = members.filter(({ votes }) => votes);
  // Without a majority no voter is ready. The findings are the voters that are gone, not those that
  // wait for them.
  const condition = classifyDatacenter(member, members);
  const waitsForOthers =
    condition === "no quorum" && voters.filter(isOut).length * 2 >= voters.length;
  const secondsAhead = Math.round((member.clockAheadMs ?? 0) / 1_000);
  // A learner need not be ready for writes. A voter must be, even while it resyncs and reports that
  // it is learning.
  const isLearner = member.status === "learning" && !member.votes && member.epoch !== 0;
  const hasFault = isLearner && (condition === "no quorum" || condition === "not ready");
  // A server measures the round trips to its peers only.
  const roundTrip = member.roundTripMs === null ? "" : `, ${member.roundTripMs.toFixed(0)} ms`;
  const isAsExpected =
    member.ready ||
    waitsForOthers ||
    (member.status !== "active" && !member.votes && !hasLostRecords(member) && !hasFault);
  return [
    finding(
      name,
      isAsExpected,
      member.ready || (isLearner && condition === "ready")
        ? `${member.status}, ${member.ready ? "ready" : "does not vote"}${roundTrip}`
        : `${member.status}, not ready: ${member.problems.join("; ")}`,
      `${hasStoreFault(member) ? `start or repair its ${member.store}: ` : ""}see the reasons above, and its server's log`,
    ),
    finding(
      `${name} clock`,
      Math.abs(secondsAhead) <= clockAheadSecondsMax,
      secondsAhead === 0
        ? "as here, to a second"
        : `${Math.abs(secondsAhead)} s ${secondsAhead > 0 ? "ahead of" : "behind"} here`,
      "synchronize both clocks by NTP: peers refuse each other if a clock is wrong",
    ),
    ...(member.warnings ?? []).map((warning) => failure(`${name} ${member.store}`, warning)),
    ...(member.status === "active" && !hasStoreFault(member)
      ? checkPeers(name, member, excused)
      : []),
  ];
}

/**
 * A server keeps serving with its previous settings and its open connections, so these faults would
 * otherwise show at its next restart.
 */
function checkSettings(member: Health): Finding[] {
  const { settingsProblems = [] } = member;
  const remedy = "correct its files before its next restart, and run `epoxy config check` there";
  return settingsProblems.map((problem) =>
    finding(`${checkNameOf(member)} settings`, false, problem, remedy),
  );
}

function checkAdvisories(member: Health): Finding[] {
  const { advisories = [], store } = member;
  return advisories
    .filter((each) => !isDifference(each))
    .map((each) => {
      const check = `${checkNameOf(member)} ${SUBJECTS.get(each.code) ?? store}`;
      return (isWorkflowFailure(each) ? failure : warning)(check, each.message);
    });
}

/** Unlike other advisories, it reports a fault and not a risk: membership changes are blocked. */
export function isWorkflowFailure({ code }: Advisory): boolean {
  return code === "workflowFailing";
}

function isDifference({ code }: Advisory): boolean {
  return code === "recordsDiffer";
}

/** Every server compares all datacenters, so several report the same difference. */
function checkDifferences(members: readonly Health[]): Finding[] {
  const messages = members.flatMap(({ advisories = [] }) =>
    advisories.filter(isDifference).map(({ message }) => message),
  );
  return [...new Set(messages)].map((message) => warning("stored records", message));
}

function checkWorker(member: Health): Finding[] {
  const { name, hasWorker } = member;
  return hasWorker === false
    ? [finding(`${checkNameOf(member)} worker`, false, `${name} has no worker`, WORKER_REMEDY)]
    : [];
}

function checkStalls(member: Health): Finding[] {
  return member.stalls.map(({ kind, found, remedy }) =>
    finding(`${checkNameOf(member)} ${kind}`, false, found, remedy),
  );
}

/**
 * @param excused the datacenters that have a finding of their own, or are not expected to respond
 */
function checkPeers(
  name: string,
  { hears, untold }: Health,
  excused: readonly number[],
): Finding[] {
  if (hears === null && untold === null) return [];
  const { heard, silent } = hears ?? { heard: [], silent: [] };
  const parts = [
    ...(heard.length === 0 ? [] : [`reaches ${formatIds(heard)}`]),
    ...(silent.length === 0
      ? []
      : [`${heard.length === 0 ? "does not reach" : "not"} ${formatIds(silent)}`]),
  ];
  const found = untold === null ? parts.join(", ") || "none" : `not known: ${untold}`;
  return [
    finding(
      `${name} peers`,
      untold === null && silent.every((id) => excused.includes(id)),
      found,
      untold === null
        ? "check that those datacenters run, that they can be reached from there at their peer addresses (`epoxy members`), and that all have the same peer secret, and certificates of one CA. The log there has the reason"
        : "check that the queried datacenter can reach it at its peer address (`epoxy members`), and that both have the same peer secret, build and CA",
    ),
  ];
}

function checkVersions(members: readonly Health[]): Finding[] {
  const builds = [...new Set(members.flatMap(({ build }) => build ?? []))];
  if (builds.length === 0) return [];
  const replicasByBuild = builds.map(
    (build) =>
      `${build} (${formatIds(members.flatMap(({ id, build: its }) => (its === build ? [id] : [])))})`,
  );
  return [
    finding(
      "versions",
      builds.length === 1,
      builds.length === 1 ? (builds[0] as string) : replicasByBuild.join(", "),
      "an upgrade is not finished: restart the older datacenters with the newer build, one after the other",
    ),
  ];
}

/**
 * An older format is no problem. It is needed for as long as a datacenter may have to go back to
 * its previous build.
 */
function checkFormat({ format, replicas }: ClusterResponse, members: readonly Health[]): Finding {
  const known = Math.min(...members.map(({ knowsFormat }) => knowsFormat));
  const hint = `${format}. All datacenters know ${known}: once none needs its previous build any more, run \`epoxy members upgrade\``;
  // An upgrade needs the learners too, which `--voters` leaves out.
  const isOfAll = members.length > 0 && members.length === replicas.length;
  return finding("format", true, isOfAll && known > format ? hint : `${format}`, "");
}

/** Never a problem: it reports how much space purging tombstones would free. */
function checkTombstones({ deletedKeys, forgetsDeletedKeys, store }: ClusterResponse): Finding[] {
  if (deletedKeys == null) return [];
  if (deletedKeys.count === 0) return [finding("deleted keys", true, "0", "")];
  const size =
    deletedKeys.bytes < 1e5 ? "under 0.1" : `about ${(deletedKeys.bytes / 1e6).toFixed(1)}`;
  const cost = `${deletedKeys.count.toLocaleString("en")} (${size} MB of tombstones in ${store})`;
  const end = forgetsDeletedKeys
    ? "each is purged after a day or two"
    : "`epoxy members purge-tombstones` explains how to purge them";
  return [finding("deleted keys", true, `${cost}; ${end}`, "")];
}
