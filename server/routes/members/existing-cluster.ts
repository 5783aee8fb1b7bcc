/**
 * The response to `POST /v1/cluster/init` once a listed datacenter is in a cluster, or a cluster
 * takes it for a member.
 */
import { EpoxyError } from "../../../protocol/errors.ts";
import type { Candidate } from "../../../protocol/messages.ts";
import type { Surveyed } from "./candidate.ts";

export type InitResponse = {
  /** Null only between datacenters, in the response to a check. */
  readonly clusterId: string | null;
  /** Whether this request formed the cluster. */
  readonly created: boolean;
  /** The datacenter whose restored backup the cluster began with, if this request formed it. */
  readonly restoredFrom?: string;
  /** Whether the cluster still waits for its founding members to vote. */
  readonly forming: boolean;
  /** Whether a listed member reports that the cluster purges tombstones. */
  readonly purgesTombstones?: boolean;
  /** For each listed datacenter that will not join by itself, why, and what to do. */
  readonly outside: readonly string[];
  /** For each other listed datacenter that does not serve, why. */
  readonly waitingFor: readonly string[];
};

/**
 * Null if no datacenter that responded is a member.
 * @throws EpoxyError badRequest if they are members of different clusters
 */
export function existingCluster(all: readonly Surveyed[]): InitResponse | null {
  const members = all.flatMap(({ candidate }) =>
    candidate?.state === "member" ? [candidate] : [],
  );
  const [{ clusterId } = { clusterId: null }] = members;
  if (clusterId === null) return null;
  if (members.some((each) => each.clusterId !== clusterId)) {
    const places = members.map((each) => `${each.name} is in cluster ${each.clusterId}`).join(", ");
    throw new EpoxyError(
      "badRequest",
      `nothing was changed: ${places}. Check the addresses, and stop the datacenters of the wrong cluster`,
    );
  }
  const known = members.flatMap((each) => each.members);
  const forming = members.every((each) => each.forming);
  // A write needs a second voter that knows that the cluster is formed, so there was none if all
  // datacenters deny it.
  const hasNeverServed = forming && all.every(({ candidate }) => candidate !== null);
  const outside = all.map((each) => whyOutside(each, known, hasNeverServed));
  return {
    clusterId,
    created: false,
    forming,
    purgesTombstones: members.some((each) => each.purgesTombstones),
    outside: outside.filter((reason) => reason !== null),
    waitingFor: all.flatMap((each, i) => (outside[i] === null ? (whyNotServing(each) ?? []) : [])),
  };
}

/**
 * The cluster that sends heartbeats to listed datacenters whose stores are empty
 * (RECONFIGURE step 0a). Null if none has sent any for `quietMs`, and all earlier senders may be
 * listed datacenters, as when the stores of a whole cluster are emptied one after the other.
 */
export function addressingCluster(all: readonly Surveyed[], quietMs: number): InitResponse | null {
  const addressed = all.flatMap(({ name, candidate }) =>
    candidate?.addressed == null ? [] : [{ name, ...candidate.addressed }],
  );
  for (const clusterId of new Set(addressed.map((each) => each.clusterId))) {
    const members = addressed.filter((each) => each.clusterId === clusterId);
    const senders = [...new Set(members.flatMap((each) => each.senders))].filter(
      (id) => !members.some((each) => each.id === id),
    );
    // Each listed datacenter that received no request may have been one of these senders.
    if (
      senders.length <= all.length - members.length &&
      members.every(({ agoMs }) => agoMs >= quietMs)
    )
      continue;
    const outside = [
      ...members.map(
        ({ name }) =>
          `${name} is a member, but has lost its data: run \`epoxy members rejoin ${name}\` at one that serves`,
      ),
      "The cluster has members that are not listed, and they have sent heartbeats. If that cluster is gone for good, stop its remaining datacenters, and restart the listed ones",
    ];
    return { clusterId, created: false, forming: false, outside, waitingFor: [] };
  }
  return null;
}

function whyOutside(
  { name, candidate }: Surveyed,
  known: Candidate["members"],
  hasNeverServed: boolean,
): string | null {
  if (candidate?.state === "member") return null;
  const entries = known.filter((member) => member.name === name);
  const empty =
    candidate?.state === "removed" || candidate?.state === "restored"
      ? "empty its store, and "
      : "";
  if (entries.length === 0 || candidate?.state === "removed")
    return `${name} is not a member: ${empty}add it with \`epoxy members add\``;
  // The coordinator brings a member without a vote up to date by itself, unless that member has
  // other data.
  if (candidate === null || (candidate.state === "empty" && entries.some(({ votes }) => !votes)))
    return null;
  if (hasNeverServed)
    return `${name} has lost its data before the cluster served any client: empty the stores of all datacenters, repeat the restore if there was one, and run \`epoxy init\` again`;
  return `${name} is a member, but has lost its data: ${empty}run \`epoxy members rejoin ${name}\``;
}

function whyNotServing(surveyed: Surveyed): string | null {
  const { name, candidate } = surveyed;
  if (candidate === null) return `${name} ${surveyed.failure}`;
  if (candidate.state !== "member") return `${name} has not joined yet`;
  const [problem] = candidate.problems;
  return problem === undefined ? null : `${name}: ${problem}`;
}
