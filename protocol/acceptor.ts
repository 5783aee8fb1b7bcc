/**
 * The acceptor: from one replica's record of an instance and one request it makes a reply, and the
 * writes that must be durable before the reply is sent. Every request is checked by every guard,
 * because requests come late, twice, out of order and after crashes (spec/PROPOSAL.md).
 */
import { onValidate } from "./acceptor-validate.ts";
import { unreachable } from "./assert.ts";
import { compareBallots } from "./ballot.ts";
import { linkOf } from "./chain.ts";
import { register } from "./conflict-index.ts";
import { makeDeps, NO_DEPS, sameDeps } from "./deps.ts";
import {
  chainOutcomeOf,
  chainOutcomeOfSlot,
  isOf,
  mayTake,
  notVoting,
  recordIn,
  staleEpoch,
  type VoterState,
  voterStateOf,
} from "./epoch-fence.ts";
import { covers } from "./frontier.ts";
import { ownerOf } from "./ids.ts";
import { blankInstance, commitInstance, getInstance, putInstance, takeValue } from "./instance.ts";
import { fixedLimits, type Limits } from "./limits.ts";
import type { AcceptorReply, AcceptorRequest } from "./messages.ts";
import { inSettled } from "./settled.ts";
import type {
  Ballot,
  ChainLink,
  Deps,
  InstanceId,
  InstanceRecord,
  Step,
  Value,
  View,
} from "./types.ts";
import { samePayload, sameValue } from "./value.ts";

export { fastCommit, ownCommit, selfAccept, startRecovery, submit } from "./acceptor-own.ts";
export { readIndex, readOpen } from "./acceptor-read.ts";

type RequestOf<K extends AcceptorRequest["kind"]> = Extract<AcceptorRequest, { kind: K }>;
/** The requests that need a vote. `fence` checks them first. */
type VoteRequest = RequestOf<"preAccept" | "accept" | "recover" | "validate">;
type AcceptorStep = Step<AcceptorReply>;

/**
 * Handles one request about one instance.
 *
 * @throws Contradiction for a Commit that differs from the decision that is committed here
 */
export function stepAcceptor(view: View, request: AcceptorRequest, limits: Limits): AcceptorStep {
  const state = voterStateOf(view);
  if (state === null) return replyOnly(notVoting(null));
  const { id } = request;
  const notice = request.kind === "commit" || request.kind === "waiting";
  // Below the global floor the instance is decided and its record may be pruned, so a request must
  // not create a new one (PROPOSAL 2).
  if (covers(state.progress.globalFloor, id))
    return replyOnly(notice ? { kind: "ok" } : { kind: "settled", id });
  switch (request.kind) {
    case "commit":
      return onCommit(view, state, request, limits);
    case "waiting":
      return onWaiting(view, state, request);
    case "preAccept":
    case "accept":
    case "recover":
    case "validate":
      return fence(view, state, request) ?? vote(view, state, request, limits);
    default:
      return unreachable(request);
  }
}

function replyOnly(reply: AcceptorReply): AcceptorStep {
  return { reply, writes: [] };
}

function committed(id: InstanceId, value: Value, deps: Deps): AcceptorStep {
  return replyOnly({ kind: "committed", id, value, deps });
}

/**
 * The epoch fence: only the voters of an instance's own epoch may decide it (PROPOSAL 3 to 7). Null
 * if the request may get a vote.
 */
function fence(view: View, state: VoterState, request: VoteRequest): AcceptorStep | null {
  const { replica, chain } = state;
  const { id, epoch } = request;
  const known = getInstance(view, id);
  // The reply names no epoch, so the sender would store the decision under its own. Reveal it only
  // to requests of the same epoch.
  const isDecidedInEpoch = known?.phase === "committed" && known.epoch === epoch;
  const decided =
    isDecidedInEpoch && known.value !== null ? committed(id, known.value, known.deps) : null;
  const outcome = isOf(known, epoch)
    ? chainOutcomeOf(chain, epoch, id)
    : chainOutcomeOfSlot(chain, epoch, id);
  // A request of an earlier epoch gets no vote. The chain says which ids of a closed epoch are
  // Nops. A settled instance that is not here must come from a member that has it (PROPOSAL 3).
  if (epoch < replica.epoch) {
    if (decided !== null) return decided;
    return request.kind !== "preAccept" && outcome === "nop"
      ? committed(id, "nop", NO_DEPS)
      : replyOnly(staleEpoch(state, epoch));
  }
  // Only a voter that has activated the request's epoch counts towards its quorums (PROPOSAL 4 and
  // 5).
  if (epoch > replica.epoch || !state.voter) return replyOnly(notVoting(state));
  if (decided !== null) return decided;
  if (known?.phase === "committed")
    return replyOnly(known.epoch < epoch ? notVoting(state) : { kind: "frozen", epoch });
  // The freeze is checked before the chain's outcome, so that the owner learns that the epoch is
  // ending, and retries in the next one (PROPOSAL 7).
  if (request.kind === "preAccept" && state.frozen) return replyOnly({ kind: "frozen", epoch });
  // An instance of an earlier epoch that came with a snapshot has no record here, and there is
  // nothing to vote on (PROPOSAL 6).
  if (outcome === "nop") return committed(id, "nop", NO_DEPS);
  if (outcome === "earlier" || (known === null && covers(state.progress.executed, id)))
    return replyOnly(notVoting(state));
  // Until K is known, a Nop may be accepted: a slow quorum has joined the recovery that proposes
  // it, so K will have the id (PROPOSAL 7).
  const isNop =
    request.kind === "accept" && request.value === "nop" && linkOf(chain, epoch + 1) === null;
  return isNop || mayTake(state, id) ? null : replyOnly({ kind: "frozen", epoch });
}

/**
 * The request is of this replica's epoch, this replica votes in it, and the instance is not decided
 * here.
 */
function vote(view: View, state: VoterState, request: VoteRequest, limits: Limits): AcceptorStep {
  const { id, epoch } = request;
  const record = recordIn(getInstance(view, id), epoch) ?? blankInstance(epoch, id);
  if (request.kind === "preAccept") return onPreAccept(view, state, record, request, limits);
  if (!isValidBallot(state.link, record, request)) return nack(record);
  switch (request.kind) {
    case "accept":
      return onAccept(view, state, record, request, limits);
    case "recover":
      return onRecover(record, request);
    case "validate":
      return onValidate(view, state, record, request, limits);
    default:
      return unreachable(request);
  }
}

function nack({ id, ballot }: InstanceRecord): AcceptorStep {
  return replyOnly({ kind: "nack", id, ballot });
}

/**
 * Counter 0 belongs to the owner, and only for Accept. Every other ballot belongs to a voter, and
 * its counter may not jump too far (PROPOSAL 8).
 */
function isValidBallot(
  link: ChainLink | null,
  record: InstanceRecord,
  request: Exclude<VoteRequest, { kind: "preAccept" }>,
): boolean {
  const { ballot, epoch, id } = request;
  if (ballot.epoch !== epoch || !(link?.voters.includes(ballot.replica) ?? false)) return false;
  if (ballot.counter === 0) return request.kind === "accept" && ballot.replica === ownerOf(id);
  return ballot.counter <= record.ballot.counter + fixedLimits.ballotJumpMax;
}

/**
 * Pre-accepts an instance, and adds the conflicts known here to its deps. Any two quorums share a
 * voter, so of two conflicting commands at least one depends on the other (PROPOSAL 12 to 15).
 */
function onPreAccept(
  view: View,
  state: VoterState,
  record: InstanceRecord,
  request: RequestOf<"preAccept">,
  limits: Limits,
): AcceptorStep {
  const { id, payload, deps: ownerDeps } = request;
  // It is too late to pre-accept: this replica joined a recovery, or the owner itself has already
  // sent Accept (PROPOSAL 12).
  if (record.ballot.counter !== 0 || record.phase === "accepted") return nack(record);
  // A duplicate gets the first reply again. Another payload under the same id comes from an owner
  // that lost its storage (PROPOSAL 13).
  if (record.phase === "preaccepted") {
    const same =
      record.initPayload !== null &&
      record.initDeps !== null &&
      samePayload(record.initPayload, payload) &&
      sameDeps(record.initDeps, ownerDeps);
    return same ? replyOnly({ kind: "preAcceptOk", id, deps: record.deps }) : nack(record);
  }
  if (state.link === null || !state.link.voters.includes(ownerOf(id))) return nack(record);
  // Every conflict known here counts, even a later slot of the owner's own column. An id too
  // many in the deps does no harm (PROPOSAL 14).
  const { settled } = state.link;
  const { conflicts, writes } = register(
    view,
    { id, payload, known: ownerDeps.floor, progress: state.progress },
    limits,
  );
  const deps = makeDeps(ownerDeps.floor, [
    ...ownerDeps.explicit,
    ...conflicts.filter((other) => !inSettled(settled, other)),
  ]);
  // The owner is far behind. The ids that all voters add must fit into one message, so the instance
  // is refused and left to recovery.
  if (deps.explicit.length > ownerDeps.explicit.length + limits.submitDepsMax) return nack(record);
  // The vote and its index entries are written in the step that scanned the index, so that two
  // conflicting instances cannot miss each other here (PROPOSAL 15).
  const next: InstanceRecord = {
    ...record,
    phase: "preaccepted",
    value: payload,
    deps,
    initPayload: payload,
    initDeps: ownerDeps,
  };
  return { reply: { kind: "preAcceptOk", id, deps }, writes: [...writes, putInstance(next)] };
}

/**
 * Phase 2 of Paxos: a value is chosen once a slow quorum has accepted it at one ballot (PROPOSAL 21
 * to 23).
 */
function onAccept(
  view: View,
  state: VoterState,
  record: InstanceRecord,
  request: RequestOf<"accept">,
  limits: Limits,
): AcceptorStep {
  const { id, ballot, value } = request;
  const deps = value === "nop" ? NO_DEPS : request.deps;
  // By joining a higher ballot, this replica has promised to accept nothing below it (PROPOSAL 22).
  if (compareBallots(record.ballot, ballot) > 0) return nack(record);
  if (record.phase === "accepted" && compareBallots(record.acceptedBallot, ballot) === 0) {
    // One ballot proposes one value. A second value gets no vote.
    const same =
      record.value !== null && sameValue(record.value, value) && sameDeps(record.deps, deps);
    return same ? replyOnly({ kind: "acceptOk", id, ballot }) : nack(record);
  }
  // The accepted ballot is stored apart from the promise, because a recovery must take the value
  // that was accepted at the highest ballot (PROPOSAL 23).
  const taken = takeValue(view, state, record, value, limits);
  const next: InstanceRecord = {
    ...record,
    phase: "accepted",
    ballot,
    acceptedBallot: ballot,
    value: taken.value,
    deps,
  };
  return { reply: { kind: "acceptOk", id, ballot }, writes: [...taken.writes, putInstance(next)] };
}

/**
 * Phase 1 of Paxos: promises to refuse lower ballots, and reports this replica's vote, so that the
 * coordinator finds any value that may have been chosen (PROPOSAL 29 and 30).
 */
function onRecover(record: InstanceRecord, { ballot }: RequestOf<"recover">): AcceptorStep {
  const order = compareBallots(ballot, record.ballot);
  if (order > 0)
    return { reply: recoverOk(record, ballot), writes: [putInstance({ ...record, ballot })] };
  // A repeated Recover gets the same reply until a value was accepted at its ballot. One lost reply
  // must not waste a ballot (PROPOSAL 30).
  const again = order === 0 && compareBallots(record.acceptedBallot, ballot) < 0;
  return again ? replyOnly(recoverOk(record, ballot)) : nack(record);
}

function recoverOk(record: InstanceRecord, ballot: Ballot): AcceptorReply {
  const { id, phase, acceptedBallot, value, deps, initPayload, initDeps } = record;
  const isPreaccepted = phase === "preaccepted";
  return {
    kind: "recoverOk",
    id,
    ballot,
    phase,
    acceptedBallot,
    // A second value, which no rule reads, would double the size of the reply (PROPOSAL 29).
    value: phase === "accepted" ? value : null,
    deps,
    initPayload: isPreaccepted ? initPayload : null,
    initDeps: isPreaccepted ? initDeps : null,
  };
}

/**
 * Voters and learners take a commit of any epoch, because every replica has the same decision
 * (PROPOSAL 25 to 27).
 */
function onCommit(
  view: View,
  state: VoterState,
  { id, epoch, value, deps }: RequestOf<"commit">,
  limits: Limits,
): AcceptorStep {
  return {
    reply: { kind: "ok" },
    writes: commitInstance(view, state, { id, epoch, value, deps, path: null }, limits),
  };
}

/**
 * The notice is a fact about the past, which is true in every ballot. So the highest count is kept
 * (PROPOSAL 45).
 */
function onWaiting(
  view: View,
  state: VoterState,
  { id, epoch, count }: RequestOf<"waiting">,
): AcceptorStep {
  const { replica, chain, progress } = state;
  const known = getInstance(view, id);
  const late = known?.phase === "committed" || (known === null && covers(progress.executed, id));
  if (
    late ||
    epoch !== replica.epoch ||
    !state.voter ||
    chainOutcomeOf(chain, epoch, id) !== "open"
  )
    return replyOnly({ kind: "ok" });
  const record = recordIn(known, epoch) ?? blankInstance(epoch, id);
  if (count <= record.waitingCount) return replyOnly({ kind: "ok" });
  return { reply: { kind: "ok" }, writes: [putInstance({ ...record, waitingCount: count })] };
}
