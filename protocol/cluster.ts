/** What a replica does while one epoch ends and the next one begins (spec/RECONFIGURE.md). */

import { assert, Contradiction } from "./assert.ts";
import { compareBallots, nextBallot } from "./ballot.ts";
import {
  type Chain,
  chainOf,
  type Hash,
  isReceivingSnapshot,
  isVoter,
  linkOf,
  linksAfter,
  notNext,
  progressOf,
  statusOf,
  verifyLinks,
} from "./chain.ts";
import { NO_DEPS } from "./deps.ts";
import { isOf } from "./epoch-fence.ts";
import { MalformedError } from "./errors.ts";
import type { Formats } from "./format.ts";
import { covers, maxFrontier } from "./frontier.ts";
import { blankInstance, getInstance, putInstance } from "./instance.ts";
import type { PeerReplyOf, RefusedByEpoch } from "./messages.ts";
import { boundary, idsOf, inSettled } from "./settled.ts";
import type {
  Ballot,
  ChainLink,
  CloseRecord,
  Epoch,
  Frontier,
  InstanceId,
  Progress,
  ReplicaId,
  ReplicaState,
  Settled,
  Step,
  View,
  Write,
} from "./types.ts";

/** The maximum number of missing instances that `canActivate` returns. */
const MISSING_MAX = 256;

/** Whether this replica has executed an instance. Its record may be dropped already. */
function executedHere(view: View, progress: Progress, id: InstanceId): boolean {
  if (covers(progress.executed, id) || covers(progress.globalFloor, id)) return true;
  return getInstance(view, id)?.executed ?? false;
}

type Voter = { readonly kind: "voter"; readonly replica: ReplicaState; readonly chain: Chain };

/**
 * This replica as a voter that has activated `epoch` and knows no later epoch. Otherwise the reason
 * why it takes no part.
 */
function asVoter(view: View, epoch: Epoch): Voter | RefusedByEpoch {
  const replica = view.get("replica", "");
  const chain = chainOf(view);
  if (linkOf(chain, epoch + 1) !== null)
    return { kind: "staleEpoch", links: linksAfter(chain, epoch) };
  if (replica === null || replica.epoch !== epoch || !isVoter(chain, epoch, replica.self)) {
    return {
      kind: "notVoting",
      epoch: replica?.epoch ?? 0,
      status: statusOf(replica, chain, null),
    };
  }
  return { kind: "voter", replica, chain };
}

export type FreezeReply =
  | { readonly kind: "frozen" }
  | { readonly kind: "already"; readonly reported: Settled }
  | RefusedByEpoch;

/**
 * From now on this replica starts nothing new in `epoch`. `fixReport` fixes Rep after the caller
 * has listed the records (RECONFIGURE 4).
 */
export function freeze(view: View, epoch: Epoch): Step<FreezeReply> {
  const voter = asVoter(view, epoch);
  if (voter.kind !== "voter") return { reply: voter, writes: [] };
  const { replica } = voter;
  if (replica.reported !== null)
    return { reply: { kind: "already", reported: replica.reported }, writes: [] };
  if (replica.frozen) return { reply: { kind: "frozen" }, writes: [] };
  return {
    reply: { kind: "frozen" },
    writes: [{ kind: "replica", id: "", record: { ...replica, frozen: true } }],
  };
}

/**
 * Fixes Rep of `epoch`. The first Rep stays. `reported` must have every id that has a record at
 * this replica. So the caller waits until the freeze is durable, lists the records, and then reads
 * the executed prefix. An instance that is executed in between is then in the list or in the prefix
 * (RECONFIGURE 5).
 */
export function fixReport(
  view: View,
  { epoch, reported }: { readonly epoch: Epoch; readonly reported: Settled },
): Step<{ readonly reported: Settled }> {
  const replica = view.get("replica", "");
  assert(replica !== null && replica.epoch >= epoch, `epoch ${epoch} is not active here`);
  // This replica is in a later epoch, so the close is already decided and this report changes
  // nothing.
  if (replica.epoch > epoch) return { reply: { reported }, writes: [] };
  assert(replica.frozen, "Rep is fixed after freezing");
  if (replica.reported !== null) return { reply: { reported: replica.reported }, writes: [] };
  return {
    reply: { reported },
    writes: [{ kind: "replica", id: "", record: { ...replica, reported } }],
  };
}

export type ClosePrepareReply =
  PeerReplyOf<"closePromise"> | PeerReplyOf<"closeNack"> | RefusedByEpoch;
export type CloseAcceptReply =
  PeerReplyOf<"closeAccepted"> | PeerReplyOf<"closeNack"> | RefusedByEpoch;
type CloseBallot = { readonly epoch: Epoch; readonly ballot: Ballot };

/** The acceptor's current state for the decree that closes `epoch`. */
function closeRecord(view: View, epoch: Epoch): CloseRecord {
  const record = view.get("close", "");
  if (record?.epoch === epoch) return record;
  return { epoch, promised: { epoch, counter: 0, replica: 0 as ReplicaId }, accepted: null };
}

/**
 * Takes a ballot that this replica has never used, and promises it to itself in the same step. Two
 * processes of one replica must not share a ballot, and a repeated `closePrepare` succeeds again.
 * So a proposer takes its ballots from here only (RECONFIGURE 6).
 */
export function reserveCloseBallot(
  view: View,
  { epoch, above }: { readonly epoch: Epoch; readonly above: Ballot | null },
): Step<{ readonly kind: "reserved"; readonly ballot: Ballot } | RefusedByEpoch> {
  const voter = asVoter(view, epoch);
  if (voter.kind !== "voter") return { reply: voter, writes: [] };
  const record = closeRecord(view, epoch);
  const seen =
    above !== null && compareBallots(above, record.promised) > 0 ? above : record.promised;
  const ballot = nextBallot({ ...seen, epoch }, voter.replica.self);
  return {
    reply: { kind: "reserved", ballot },
    writes: [{ kind: "close", id: "", record: { ...record, promised: ballot } }],
  };
}

/**
 * The acceptor's phase 1 of single-decree Paxos. Each epoch has one decree, so concurrent proposers
 * end with the same link (RECONFIGURE 6).
 */
export function closePrepare(view: View, { epoch, ballot }: CloseBallot): Step<ClosePrepareReply> {
  const voter = asVoter(view, epoch);
  if (voter.kind !== "voter") return { reply: voter, writes: [] };
  const record = closeRecord(view, epoch);
  const order = compareBallots(ballot, record.promised);
  if (order < 0) return { reply: { kind: "closeNack", ballot: record.promised }, writes: [] };
  const reply = { kind: "closePromise", accepted: record.accepted } as const;
  if (order === 0) return { reply, writes: [] };
  return { reply, writes: [{ kind: "close", id: "", record: { ...record, promised: ballot } }] };
}

/**
 * The acceptor's phase 2 of single-decree Paxos. The link is decided once a slow quorum has
 * accepted it at one ballot (RECONFIGURE 7).
 *
 * @throws MalformedError for a link that does not follow the link of this epoch
 */
export function closeAccept(
  view: View,
  { epoch, ballot, link }: CloseBallot & { readonly link: ChainLink },
): Step<CloseAcceptReply> {
  const voter = asVoter(view, epoch);
  if (voter.kind !== "voter") return { reply: voter, writes: [] };
  const reason = notNext(linkOf(voter.chain, epoch), link);
  if (reason !== null) throw new MalformedError(reason);
  const record = closeRecord(view, epoch);
  if (compareBallots(ballot, record.promised) < 0)
    return { reply: { kind: "closeNack", ballot: record.promised }, writes: [] };
  const accepted: CloseRecord = { epoch, promised: ballot, accepted: { ballot, link } };
  return {
    reply: { kind: "closeAccepted" },
    writes: [{ kind: "close", id: "", record: accepted }],
  };
}

/**
 * The link to propose: that with the highest accepted ballot among the promises of a quorum, since
 * it may be decided already. Without one, the proposer's own link (RECONFIGURE 7).
 */
export function chooseClose(
  promises: readonly { readonly accepted: CloseRecord["accepted"] }[],
  own: ChainLink,
): ChainLink {
  let best: CloseRecord["accepted"] = null;
  for (const { accepted } of promises) {
    if (accepted !== null && (best === null || compareBallots(accepted.ballot, best.ballot) > 0))
      best = accepted;
  }
  return best?.link ?? own;
}

/**
 * Appends decided links. A replica that learns the link after its own epoch is frozen in its epoch
 * (RECONFIGURE 8, R7).
 *
 * @throws Contradiction when one epoch has two configurations
 */
export function learnLinks(
  view: View,
  links: Chain,
  hash: Hash,
  formats: Formats,
): Step<{ readonly learned: boolean }> {
  const chain = chainOf(view);
  const verified = verifyLinks(chain, links, hash, formats);
  if (verified.kind === "fork")
    throw new Contradiction(`epoch ${verified.epoch} has two configurations`);
  if (verified.kind === "bad" || verified.chain.length === chain.length)
    return { reply: { learned: false }, writes: [] };
  const writes: Write[] = [{ kind: "chain", id: "", record: { links: verified.chain } }];
  const replica = view.get("replica", "");
  if (replica !== null && !replica.frozen && verified.chain.length > replica.epoch) {
    writes.push({ kind: "replica", id: "", record: { ...replica, frozen: true } });
  }
  return { reply: { learned: true }, writes };
}

/**
 * An instance that a closed epoch did not settle is a committed Nop for ever (R4), even if a wrong
 * peer said that it was committed. This gives the writes for such instances among `ids`. A record
 * decides which epoch its instance is of, unless the record is only a promise to a recovery. An id
 * without a record counts as one of this replica's epoch or an earlier one, because the caller has
 * seen a later slot of its column that is (RECONFIGURE 9).
 *
 * @returns as `reply` the ids that were committed here as a command and are not executed yet. A
 *   quorum decided K, so the replica that committed them was wrong. If one was executed, that shows
 *   when the states at the end of the epoch are compared.
 */
export function settleOutside(view: View, ids: readonly InstanceId[]): Step<readonly InstanceId[]> {
  const chain = chainOf(view);
  const replica = view.get("replica", "");
  const { executed } = progressOf(view);
  const writes: Write[] = [];
  const wrong: InstanceId[] = [];
  for (const id of ids) {
    const known = getInstance(view, id);
    if (
      known === null &&
      (replica === null || isReceivingSnapshot(replica) || covers(executed, id))
    )
      continue;
    const record = known ?? blankInstance((replica as ReplicaState).epoch, id);
    const next = linkOf(chain, record.epoch + 1);
    if (
      next === null ||
      inSettled(next.settled, id) ||
      (known !== null && !isOf(known, known.epoch))
    )
      continue;
    if (record.phase === "committed") {
      if (record.value === "nop" || record.executed) continue;
      wrong.push(id);
    }
    writes.push(putInstance({ ...record, phase: "committed", value: "nop", deps: NO_DEPS }));
  }
  return { reply: wrong, writes };
}

export type Activable =
  | { readonly kind: "ready"; readonly boundary: Frontier }
  | { readonly kind: "missing"; readonly ids: readonly InstanceId[] };

/**
 * Whether all of K is executed here, so that this replica may activate its next epoch. Otherwise
 * some of the ids that it has to recover or fetch. The list is empty if the next link is not known
 * (RECONFIGURE 11).
 */
export function canActivate(view: View, chain: Chain): Activable {
  const replica = view.get("replica", "");
  const next = replica === null ? null : linkOf(chain, replica.epoch + 1);
  if (next === null) return { kind: "missing", ids: [] };
  const progress = progressOf(view);
  const ids: InstanceId[] = [];
  for (const id of idsOf(next.settled, progress.executed)) {
    if (executedHere(view, progress, id)) continue;
    ids.push(id);
    if (ids.length === MISSING_MAX) break;
  }
  return ids.length === 0
    ? { kind: "ready", boundary: boundary(next.settled) }
    : { kind: "missing", ids };
}

export type ActivateReply =
  | { readonly kind: "activated"; readonly epoch: Epoch }
  | { readonly kind: "notReady"; readonly ids: readonly InstanceId[] };

/**
 * This replica enters the next epoch. Every id below the boundary of K that K lacks is a Nop for
 * ever (RECONFIGURE 12).
 */
export function activate(view: View): Step<ActivateReply> {
  const replica = view.get("replica", "");
  const chain = chainOf(view);
  const able = canActivate(view, chain);
  if (replica === null || able.kind === "missing")
    return {
      reply: { kind: "notReady", ids: able.kind === "missing" ? able.ids : [] },
      writes: [],
    };
  const epoch = (replica.epoch + 1) as Epoch;
  const progress = progressOf(view);
  const executed = maxFrontier([progress.executed, able.boundary]);
  const frozen = linkOf(chain, epoch + 1) !== null;
  const writes: Write[] = [
    { kind: "replica", id: "", record: { ...replica, epoch, frozen, reported: null } },
    { kind: "progress", id: "", record: { ...progress, executed } },
  ];
  if (view.get("close", "") !== null) writes.push({ kind: "close", id: "", record: null });
  return { reply: { kind: "activated", epoch }, writes };
}
