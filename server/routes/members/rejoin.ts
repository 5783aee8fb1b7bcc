/**
 * `POST /v1/cluster/rejoin`: removes a member that has lost its data, and adds a new replica at the
 * same addresses.
 */
import { shellWord } from "../../../lib/input/shell-word.ts";
import { EpoxyError } from "../../../protocol/errors.ts";
import type { Candidate } from "../../../protocol/messages.ts";
import type { Member } from "../../../protocol/types.ts";
import type { Others } from "../../console/others.ts";
import type { AppDeps } from "../../http/app-deps.ts";
import { apiAddressProblemOf } from "./api-address.ts";
import { mismatchOf, obstaclesOf, ownCandidate, survey } from "./candidate.ts";

export type RejoinResponse = {
  /**
   * `inProgress`: an earlier request began it. `notNeeded`: the datacenter has its data and serves.
   */
  readonly status: "started" | "inProgress" | "notNeeded";
  /** 0 unless it was started. */
  readonly generation: number;
  /** The id that the datacenter had with its lost data, while that replica is a member. */
  readonly replaces?: number;
  /** Whether the coordinator has moved to the datacenter that received the request. */
  readonly tookOver: boolean;
};

type Submit = (name: string, argument: object) => Promise<{ readonly generation: number }>;

/**
 * Idempotent.
 * @throws EpoxyError notFound, badRequest, notReady, noQuorum, or as the coordinator refuses the
 *   change
 */
export async function rejoin(
  deps: AppDeps,
  { others, submit }: { readonly others: Pick<Others, "candidateAt">; readonly submit: Submit },
  { name, timeoutMs }: { readonly name: string; readonly timeoutMs: number },
): Promise<RejoinResponse> {
  const { members, coordinator } = await readMembers(deps, timeoutMs);
  // A datacenter that is rejoining is a member twice, with its old id and its new one.
  const entries = members.filter((member) => member.name === name);
  const oldest = entries[0];
  const newest = entries.at(-1);
  if (oldest === undefined || newest === undefined) {
    const names = [...new Set(members.map((member) => member.name))].join(", ");
    throw new EpoxyError(
      "notFound",
      `${name} is not a member (there are ${names}): add a new datacenter with \`epoxy members add\``,
    );
  }
  const candidate = await candidateOf(deps, others, newest);
  const isJoining =
    newest.voter && !newest.leaving && !deps.replica.report().voters.includes(newest.id);
  const inProgress = {
    status: "inProgress",
    generation: 0,
    ...(oldest === newest ? {} : { replaces: oldest.id }),
  } as const;
  if (candidate.state !== "empty") {
    refuseOtherData(deps, newest, candidate, isJoining || oldest !== newest);
    return {
      ...(isJoining || oldest !== newest ? inProgress : { status: "notNeeded", generation: 0 }),
      tookOver: false,
    };
  }
  const obstacles = obstaclesOf(name, candidate);
  if (obstacles.length > 0)
    throw new EpoxyError("notReady", `nothing was changed: ${obstacles.join("; ")}`);
  // The coordinator would refuse the address only after the removal.
  const problem = isJoining ? null : await apiAddressProblemOf(newest, candidate);
  if (problem !== null)
    throw new EpoxyError(
      "badRequest",
      `nothing was changed: ${problem}. \`epoxy members set\` changes the address in the list of members`,
    );

  const tookOver = entries.some(({ id }) => id === coordinator);
  if (tookOver) await deps.takeover(timeoutMs);
  // A replica that has never voted may continue with new storage (RECONFIGURE step 2).
  if (isJoining) return { ...inProgress, tookOver };
  // Not a replacement, which keeps the lost voter until its successor votes. Of three datacenters,
  // every quorum would then need all three.
  await submit("removeReplica", { id: newest.id }).catch((error: unknown) => {
    // notFound: it is leaving already, by an earlier request or a removal.
    if (!(error instanceof EpoxyError) || error.code !== "notFound") throw error;
  });
  const { peerUrl, apiUrl, voter } = newest;
  const { generation } = await submit("addReplica", { name, peerUrl, apiUrl, voter }).catch(
    (error: unknown) => {
      if (!(error instanceof EpoxyError)) throw error;
      const add = `epoxy members add ${name} --peer-url ${shellWord(peerUrl)} --api-url ${shellWord(apiUrl)}${voter ? "" : " --learner"}`;
      throw new EpoxyError(
        "outcomeUnknown",
        `${name} is being removed, but may not be added again (${error.message}): run \`${add}\``,
      );
    },
  );
  return { status: "started", generation, replaces: newest.id, tookOver };
}

async function readMembers({ replica }: AppDeps, timeoutMs: number) {
  // Another process may have changed the status, and the report loads it from the store.
  await replica.reportNow();
  replica.assertPermits("rejoinMember");
  return replica
    .changeMembers(() => null, timeoutMs)
    .catch((error: unknown) => {
      if (!(error instanceof EpoxyError) || error.code !== "noQuorum") throw error;
      const advice =
        "Start the other voters. If a majority has lost its data, restore a backup: docs/operating/recovery.md";
      throw new EpoxyError(
        "noQuorum",
        `nothing was changed: a datacenter can rejoin only while a majority of the voters serves. ${advice}`,
      );
    });
}

async function candidateOf(
  deps: AppDeps,
  others: Pick<Others, "candidateAt">,
  member: Member,
): Promise<Candidate> {
  if (member.id === deps.replica.report().self) return ownCandidate(deps);
  const surveyed = await survey(others, member);
  if (surveyed.candidate === null)
    throw new EpoxyError(
      "notReady",
      `nothing was changed: ${member.name} ${surveyed.failure}. It must run with this cluster's secrets, on an empty store`,
    );
  const mismatch = mismatchOf(member, surveyed.candidate, deps.datacenter.cluster);
  if (mismatch !== null) throw new EpoxyError("badRequest", `nothing was changed: ${mismatch}`);
  return surveyed.candidate;
}

/**
 * @throws EpoxyError badRequest unless the store holds this member, which serves or is still
 *   receiving its snapshot
 */
function refuseOtherData(
  { replica }: AppDeps,
  member: Member,
  candidate: Candidate,
  isChanging: boolean,
): void {
  const isOwn =
    candidate.state === "member" &&
    candidate.clusterId === replica.report().clusterId &&
    candidate.id === member.id;
  if (isOwn && (isChanging || !member.voter || candidate.problems.length === 0)) return;
  const found = isOwn
    ? `its data, but does not serve (${candidate.problems.join("; ")})`
    : "data that is not this member's";
  throw new EpoxyError(
    "badRequest",
    `nothing was changed: the store of ${member.name} has ${found}. To rejoin, stop it, empty its store, and start it again: docs/operating/recovery.md`,
  );
}
