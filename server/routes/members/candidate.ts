/**
 * What a datacenter says about its settings and its store before it is added to a cluster.
 * `epoxy init`, `epoxy members rejoin` and the coordinator decide by it.
 */
import { MEMBERS_KEY } from "../../../proposals/core/context.ts";
import { PeerRefused } from "../../../proposals/ports.ts";
import type { Candidate } from "../../../protocol/messages.ts";
import type { MemberFields } from "../../../protocol/parse-member.ts";
import { includesWorker } from "../../console/has-worker.ts";
import { type Others, whyNot } from "../../console/others.ts";
import type { AppDeps } from "../../http/app-deps.ts";
import { UNKNOWN_PATH } from "../../peers/paths.ts";
import { apiAddressProblemOf } from "./api-address.ts";

export type Listed = { readonly name: string; readonly peerUrl: string };
/** `failure` says why there is no candidate. */
export type Surveyed = Listed &
  ({ readonly candidate: Candidate } | { readonly candidate: null; readonly failure: string });

export async function ownCandidate({
  replica,
  store,
  datacenter,
  formats,
  readyProblems,
}: AppDeps): Promise<Candidate> {
  const [[stored], [membersKey], [heartbeats]] = await Promise.all([
    store.read("replica", [""]),
    store.read("value", [MEMBERS_KEY]),
    store.read("processes", [""]),
  ]);
  // After the store, so that a datacenter that has just received its identity also reports that
  // identity's cluster and members.
  const report = await replica.reportNow();
  // Only a restore writes the members key into a store without a replica.
  const unused = membersKey == null ? "empty" : "restored";
  return {
    ...datacenter,
    state: stored == null ? unused : report.status === "removed" ? "removed" : "member",
    clusterId: stored?.clusterId ?? null,
    id: stored?.self ?? null,
    incarnation: report.incarnation,
    format: formats.newest,
    hasWorker: includesWorker(heartbeats?.processes ?? []),
    forming: report.forming,
    purgesTombstones: report.purgesTombstones,
    members: (report.members?.members ?? []).map(({ id, name }) => ({
      name,
      votes: report.voters.includes(id),
    })),
    addressed:
      report.addressed == null
        ? null
        : { ...report.addressed, agoMs: Math.floor(report.addressed.agoMs) },
    problems: [
      ...(stored == null ? [] : report.problems),
      ...readyProblems().map(({ message }) => message),
    ],
  };
}

export async function survey(
  others: Pick<Others, "candidateAt">,
  listed: Listed,
): Promise<Surveyed> {
  try {
    return { ...listed, candidate: await others.candidateAt(listed.peerUrl) };
  } catch (error) {
    const message = whyNot(error);
    const failure =
      error instanceof PeerRefused
        ? `refuses the request (${message})`
        : `does not respond at ${listed.peerUrl} (${message})`;
    return { ...listed, candidate: null, failure };
  }
}

/**
 * Why the datacenter at this address cannot be the listed one, whatever its state. Null if it can.
 */
export function mismatchOf(
  { name, peerUrl }: Listed,
  candidate: Candidate,
  cluster: string,
): string | null {
  if (candidate.name !== name)
    return `the datacenter at ${peerUrl} has the name ${candidate.name} in its settings, not ${name}: correct the address or the name`;
  if (candidate.cluster !== cluster)
    return `${name} has the cluster name ${candidate.cluster} in its settings, not ${cluster}: give all datacenters the same one`;
  return null;
}

/**
 * How the request to add a member contradicts the settings of the datacenter at its peer address.
 * Null if it does not, or if a proxy forwards only messages of version 1 to that datacenter.
 */
export async function queryMismatch(
  others: Pick<Others, "candidateAt">,
  member: MemberFields,
  cluster: string,
): Promise<string | null> {
  try {
    const candidate = await others.candidateAt(member.peerUrl);
    const mismatch = mismatchOf(member, candidate, cluster);
    if (mismatch !== null) return `${mismatch}. To give another name, cancel the change first`;
    return await apiAddressProblemOf(member, candidate);
  } catch (error) {
    if (error instanceof PeerRefused && error.code === UNKNOWN_PATH) return null;
    throw error;
  }
}

/** Why a datacenter with an empty or restored store could not complete its join now. */
export function obstaclesOf(name: string, { hasWorker, problems }: Candidate): readonly string[] {
  const noWorker = `${name} has no worker: run it with \`epoxy start\`, or start \`epoxy worker\` beside its server`;
  return [
    ...(hasWorker ? [] : [noWorker]),
    ...problems.map((problem) => `${name} is not ready: ${problem}`),
  ];
}
