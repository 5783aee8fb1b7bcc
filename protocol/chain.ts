/**
 * The chain of configurations: one link for each epoch, with its voters and what was settled before
 * it (spec/RECONFIGURE.md).
 */

import { assert } from "./assert.ts";
import { type Formats, knownNumbers, mayFollow, storedFormatNumber, withFormat } from "./format.ts";
import { frontierWithin } from "./frontier.ts";
import { fixedLimits } from "./limits.ts";
import { membersText } from "./members.ts";
import type { ReplicaStatus } from "./messages.ts";
import { inSettled, NOTHING_SETTLED } from "./settled.ts";
import type {
  ChainLink,
  Epoch,
  Members,
  Progress,
  ReplicaId,
  ReplicaState,
  Settled,
  View,
} from "./types.ts";

/** SHA-256 of a text, hex. The caller passes it in, because protocol/ imports no package. */
export type Hash = (text: string) => string;
export type Chain = readonly ChainLink[];

export const PAGE_LINKS_MAX = 32;

/** Epoch 1: one voter, nothing settled. */
export function genesisLink(
  {
    voter,
    members,
    format,
  }: { readonly voter: ReplicaId; readonly members: Members; readonly format: number },
  hash: Hash,
): ChainLink {
  const link = {
    epoch: 1 as Epoch,
    voters: [voter],
    settled: NOTHING_SETTLED,
    members,
    previousHash: "",
  };
  return hashed(withFormat(link, format), hash);
}

type Next = {
  readonly previous: ChainLink;
  readonly voters: readonly ReplicaId[];
  readonly settled: Settled;
  readonly members: Members;
  /** That of `previous` unless given. */
  readonly format?: number | undefined;
};

/** Makes a link that can follow `previous`. It is not decided yet (RECONFIGURE 7). */
export function makeLink(input: Next, hash: Hash): ChainLink {
  const { previous, settled, members, format = storedFormatNumber(previous) } = input;
  const voters = [...new Set(input.voters)].sort((a, b) => a - b);
  assert(
    voters.length >= 1 && voters.length <= fixedLimits.votersMax,
    `voters must be in [1, ${fixedLimits.votersMax}], got ${voters.length}`,
  );
  assert(includes(settled, previous.settled), "K never shrinks");
  assert(mayFollow(previous, { format }), "no epoch has an older format than the one before it");
  return hashed(
    withFormat(
      {
        epoch: (previous.epoch + 1) as Epoch,
        voters,
        settled,
        members,
        previousHash: previous.hash,
      },
      format,
    ),
    hash,
  );
}

function hashed(link: Omit<ChainLink, "hash">, hash: Hash): ChainLink {
  return { ...link, hash: hash(linkText(link)) };
}

/** The text that a link's hash is made from: every field except the hash, in a fixed order. */
export function linkText(link: Omit<ChainLink, "hash">): string {
  return titleText(storedFormatNumber(link)) + fieldsText(link);
}

/** The text is a JSON list, and this is its start. */
function titleText(format: number): string {
  return format === 1 ? '["epoxy config link",' : `["epoxy config link of format ${format}",`;
}

function fieldsText({
  epoch,
  voters,
  settled,
  members,
  previousHash,
}: Omit<ChainLink, "hash">): string {
  return JSON.stringify([
    epoch,
    voters,
    settled.frontier,
    settled.listed,
    membersText(members),
    previousHash,
  ]).slice(1);
}

/**
 * The link in the format that its hash shows, which a message does not name. null: the hash fits no
 * format that this build knows (RECONFIGURE 19).
 */
function verified(link: ChainLink, hash: Hash, formats: Formats): ChainLink | null {
  // The members are the value of a key, so no real link has longer ones. They would be hashed once
  // for each format.
  if (membersText(link.members).length > fixedLimits.valueBytesMax) return null;
  const fields = fieldsText(link);
  const format = knownNumbers(formats).find((each) => link.hash === hash(titleText(each) + fields));
  return format === undefined ? null : withFormat(link, format);
}

/** Whether `high` has every instance of `low`. */
function includes(high: Settled, low: Settled): boolean {
  return (
    frontierWithin(low.frontier, high.frontier) && low.listed.every((id) => inSettled(high, id))
  );
}

export type VerifiedLinks =
  | { readonly kind: "ok"; readonly chain: Chain }
  /**
   * `more` does not continue the chain: there is a gap or a wrong hash. No link of it was taken.
   */
  | { readonly kind: "bad"; readonly reason: string }
  /**
   * One epoch has two configurations. This must never happen, and an operator has to look at it.
   */
  | { readonly kind: "fork"; readonly epoch: Epoch };

/** The chain with `more` appended. Links that it already has must be the same ones. */
export function verifyLinks(
  chain: Chain,
  more: Chain,
  hash: Hash,
  formats: Formats,
): VerifiedLinks {
  const result = [...chain];
  for (const given of [...more].sort((a, b) => a.epoch - b.epoch)) {
    const link = verified(given, hash, formats);
    if (link === null)
      return {
        kind: "bad",
        reason: `the hash of link ${given.epoch} does not match its content in any format up to ${formats.newest}`,
      };
    const known = linkOf(result, link.epoch);
    if (known !== null) {
      if (known.hash !== link.hash) return { kind: "fork", epoch: link.epoch };
      continue;
    }
    const last = result.at(-1) ?? null;
    const reason = !mayFollow(last, link)
      ? `link ${link.epoch} has an older format than the one before it`
      : notNext(last, link);
    if (reason !== null) return { kind: "bad", reason };
    result.push(link);
  }
  return { kind: "ok", chain: result };
}

/** Why `link` cannot follow `last` directly; null if it can. */
export function notNext(last: ChainLink | null, link: ChainLink): string | null {
  if (link.epoch !== (last?.epoch ?? 0) + 1)
    return `link ${link.epoch} does not follow link ${last?.epoch ?? 0}`;
  if (link.previousHash !== (last?.hash ?? ""))
    return `link ${link.epoch} belongs to another chain`;
  const sorted = link.voters.every((id, i) => i === 0 || id > (link.voters[i - 1] as ReplicaId));
  if (!sorted || link.voters.length < 1 || link.voters.length > fixedLimits.votersMax)
    return `link ${link.epoch} has an invalid list of voters`;
  if (!includes(link.settled, last?.settled ?? NOTHING_SETTLED))
    return `link ${link.epoch} lacks instances that the link before it settled`;
  return null;
}

export function linkOf(chain: Chain, epoch: number): ChainLink | null {
  return chain[epoch - 1] ?? null;
}

/**
 * The next page of links for a replica that knows `epoch` (RECONFIGURE 14). A long chain would not
 * arrive within a request's timeout.
 */
export function linksAfter(chain: Chain, epoch: number): Chain {
  return chain.slice(epoch, epoch + PAGE_LINKS_MAX);
}

export function isVoter(chain: Chain, epoch: number, replica: ReplicaId): boolean {
  return linkOf(chain, epoch)?.voters.includes(replica) ?? false;
}

/**
 * A replica that has never voted has made no promise, so it may continue with new storage
 * (RECONFIGURE 2).
 */
export function hasVoted(chain: Chain, replica: ReplicaId): boolean {
  return chain.some(({ voters }) => voters.includes(replica));
}

/**
 * The number of members in the first link. It is 1 unless `epoxy init` formed the cluster
 * (RECONFIGURE 0b).
 */
export function founderCount(chain: Chain): number {
  return chain[0]?.members.members.length ?? 0;
}

/**
 * Whether the cluster has never had as many voters as founding members. Until then it serves no
 * client (RECONFIGURE 0c).
 */
export function isForming(chain: Chain): boolean {
  const founders = founderCount(chain);
  return founders > 1 && !chain.some(({ voters }) => voters.length >= founders);
}

/** The epoch of a replica that is receiving a snapshot. No link has it, so it has no voters. */
export const RECEIVING_SNAPSHOT = 0 as Epoch;

/**
 * Whether a replica has an id, but its snapshot transfer is incomplete. It does not execute, vote
 * or serve reads. For a peer, this is as of its last reply.
 */
export function isReceivingSnapshot(
  replica: { readonly epoch: number } | null | undefined,
): boolean {
  return replica?.epoch === RECEIVING_SNAPSHOT;
}

/**
 * What a replica says of itself. A voter is active once it has activated an epoch in which it
 * votes.
 */
export function statusOf(
  replica: ReplicaState | null,
  chain: Chain,
  members: Members | null,
): ReplicaStatus {
  if (replica === null) return "joining";
  const newest = chain.at(-1) ?? null;
  const votesOn = newest === null || newest.voters.includes(replica.self);
  if (votesOn && isVoter(chain, replica.epoch, replica.self)) return "active";
  const gone = [members, newest?.members ?? null].some(
    (list) => list?.removed.includes(replica.self) ?? false,
  );
  return gone && !votesOn ? "removed" : "learning";
}

export function chainOf(view: View): Chain {
  return view.get("chain", "")?.links ?? [];
}

/** The progress of a replica that has executed nothing, or must resync. */
export const NO_PROGRESS: Progress = { executed: [], globalFloor: [] };

export function progressOf(view: View): Progress {
  return view.get("progress", "") ?? NO_PROGRESS;
}
