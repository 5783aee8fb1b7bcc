/**
 * The steps in which a replica writes to its own log without a request of a peer, to lead an
 * instance or to start a recovery (PROPOSAL 9 to 11, 19, 20, 25 and 28).
 */
import { assert } from "./assert.ts";
import { compareBallots, nextBallot } from "./ballot.ts";
import { register } from "./conflict-index.ts";
import { makeDeps, NO_DEPS, sameDeps } from "./deps.ts";
import {
  chainOutcomeOf,
  chainOutcomeOfSlot,
  isOf,
  mayTake,
  notVoting,
  recordIn,
  refusesNew,
  type VoterState,
  voterStateOf,
} from "./epoch-fence.ts";
import { covers, maxFrontier } from "./frontier.ts";
import { ownerOf } from "./ids.ts";
import {
  blankInstance,
  type CommitInput,
  commitInstance,
  getInstance,
  putInstance,
} from "./instance.ts";
import { fixedLimits, type Limits } from "./limits.ts";
import type { RefusedByEpoch } from "./messages.ts";
import { inSettled } from "./settled.ts";
import { withAbove } from "./tombstones.ts";
import type {
  Ballot,
  CommitPath,
  Deps,
  Epoch,
  InstanceId,
  InstanceRecord,
  Payload,
  ReplicaId,
  Step,
  Value,
  View,
} from "./types.ts";

/**
 * Takes an unused slot of this replica's own column for `payload`, with every conflict known here
 * as its deps (PROPOSAL 9 to 11). The reply has the instance's payload, which may have gained an
 * entry (TOMBSTONES 3).
 *
 * @param input.predecessors further dependencies, all of which are executed here (PROPOSAL 10a)
 */
export function submit(
  view: View,
  input: { id: InstanceId; payload: Payload; predecessors?: Deps },
  limits: Limits,
): Step<
  { kind: "submitted"; payload: Payload; deps: Deps } | { kind: "slotTaken" } | RefusedByEpoch
> {
  const { id, predecessors = NO_DEPS } = input;
  const state = voterStateOf(view);
  const refused = refusesNew(state);
  if (refused !== null) return { reply: refused, writes: [] };
  assert(state !== null && state.link !== null, "a replica that does not vote was not refused");
  const { replica, chain, link, progress } = state;
  assert(
    ownerOf(id) === replica.self,
    `slot of replica ${ownerOf(id)} submitted by ${replica.self}`,
  );
  // The slot must be free, and the record of an executed slot may be dropped already. A slot that
  // an earlier epoch could have decided is never used again (PROPOSAL 9).
  const before = getInstance(view, id);
  const fresh =
    before === null ||
    (before.epoch === replica.epoch && before.phase === "initial" && before.ballot.counter === 0);
  if (
    !fresh ||
    covers(progress.executed, id) ||
    covers(progress.globalFloor, id) ||
    chainOutcomeOf(chain, replica.epoch, id) !== "open"
  ) {
    return { reply: { kind: "slotTaken" }, writes: [] };
  }
  const payload = withAbove(view, link, input.payload);
  // D0 has the executed prefix as its floor, and the known conflicts above it. It also has the
  // predecessors, so that consecutive writes keep their order (PROPOSAL 10 and 10a).
  const { conflicts, writes } = register(
    view,
    { id, payload, known: progress.executed, progress },
    limits,
  );
  const deps = makeDeps(
    maxFrontier([progress.executed, predecessors.floor]),
    [...conflicts, ...predecessors.explicit].filter((other) => !inSettled(link.settled, other)),
  );
  // The owner stores its own vote before it sends PreAccept, because rule h of recovery relies on
  // that order (PROPOSAL 11).
  const record: InstanceRecord = {
    ...(before ?? blankInstance(replica.epoch, id)),
    phase: "preaccepted",
    value: payload,
    deps,
    initPayload: payload,
    initDeps: deps,
  };
  return { reply: { kind: "submitted", payload, deps }, writes: [...writes, putInstance(record)] };
}

/**
 * Commits on the fast path, unless the owner has joined a recovery or begun the slow path, either
 * of which may choose another value. If the store's reply was lost, the same step runs again and
 * finds its own commit (PROPOSAL 19).
 */
export function fastCommit(
  view: View,
  input: { id: InstanceId },
  limits: Limits,
): Step<{ kind: "committed"; value: Value; deps: Deps } | { kind: "lost" }> {
  const { state, record } = ownRound(view, input.id);
  if (record?.phase === "committed" && record.path === "fast" && record.value !== null) {
    return { reply: { kind: "committed", value: record.value, deps: record.deps }, writes: [] };
  }
  if (record === null || record.phase !== "preaccepted" || record.ballot.counter !== 0)
    return { reply: { kind: "lost" }, writes: [] };
  if (chainOutcomeOf(state.chain, record.epoch, input.id) !== "open")
    return { reply: { kind: "lost" }, writes: [] };
  const { epoch, initPayload: value, initDeps: deps } = record;
  assert(value !== null && deps !== null, "pre-accepted without its initial value");
  return {
    reply: { kind: "committed", value, deps },
    writes: commitInstance(view, state, { id: input.id, epoch, value, deps, path: "fast" }, limits),
  };
}

/**
 * Begins the slow path: the owner accepts `deps`, the union of the replies. From here on the
 * instance cannot be committed on the fast path (PROPOSAL 20).
 */
export function selfAccept(
  view: View,
  input: { id: InstanceId; deps: Deps },
): Step<{ kind: "accepted" } | { kind: "lost" }> {
  const { id, deps } = input;
  const { state, record } = ownRound(view, id);
  if (record === null || record.ballot.counter !== 0)
    return { reply: { kind: "lost" }, writes: [] };
  if (record.phase === "accepted" && sameDeps(record.deps, deps))
    return { reply: { kind: "accepted" }, writes: [] };
  if (record.phase !== "preaccepted" || record.epoch !== state.replica.epoch)
    return { reply: { kind: "lost" }, writes: [] };
  if (
    !state.voter ||
    !mayTake(state, id) ||
    chainOutcomeOf(state.chain, record.epoch, id) !== "open"
  )
    return { reply: { kind: "lost" }, writes: [] };
  const accepted: InstanceRecord = {
    ...record,
    phase: "accepted",
    acceptedBallot: record.ballot,
    value: record.initPayload,
    deps,
  };
  return { reply: { kind: "accepted" }, writes: [putInstance(accepted)] };
}

function ownRound(
  view: View,
  id: InstanceId,
): { state: VoterState; record: InstanceRecord | null } {
  const state = voterStateOf(view);
  assert(state !== null, "a replica without identity leads nothing");
  assert(
    ownerOf(id) === state.replica.self,
    `round 0 of replica ${ownerOf(id)} at ${state.replica.self}`,
  );
  return { state, record: getInstance(view, id) };
}

/**
 * Commits a decision that this replica reached itself (PROPOSAL 25). `lost`: the instance was
 * executed and dropped here long ago. Nothing is written.
 *
 * @throws Contradiction if the instance is committed here with another decision
 */
export function ownCommit(
  view: View,
  input: CommitInput & { path: CommitPath },
  limits: Limits,
): Step<{ kind: "committed"; value: Value; deps: Deps } | { kind: "lost" }> {
  const state = voterStateOf(view);
  assert(state !== null, "a replica without identity decides nothing");
  const dropped = getInstance(view, input.id) === null && covers(state.progress.executed, input.id);
  if (dropped || covers(state.progress.globalFloor, input.id))
    return { reply: { kind: "lost" }, writes: [] };
  const { value } = input;
  const deps = value === "nop" ? NO_DEPS : input.deps;
  return {
    reply: { kind: "committed", value, deps },
    writes: commitInstance(view, state, input, limits),
  };
}

/**
 * Takes an unused ballot of this replica, which must be durable before Recover is sent. This
 * replica's own RecoverOK comes from `stepAcceptor` at that ballot (PROPOSAL 30). If the chain says
 * that the instance is a Nop, the reply is `committed` and nothing is written. `above` is the
 * highest ballot in the last attempt's nacks. The new ballot is higher, so that it is not refused
 * for the same reason (PROPOSAL 28).
 */
export function startRecovery(
  view: View,
  input: { id: InstanceId; self: ReplicaId; above: Ballot | null },
): Step<
  | { kind: "started"; ballot: Ballot; epoch: Epoch }
  | { kind: "committed"; value: Value; deps: Deps }
  | { kind: "settled" }
  | RefusedByEpoch
> {
  const { id, self, above } = input;
  const state = voterStateOf(view);
  if (state === null) return { reply: notVoting(null), writes: [] };
  const { replica, chain, progress } = state;
  assert(replica.self === self, `replica ${replica.self} requested a ballot of ${self}`);
  const known = getInstance(view, id);
  if (covers(progress.globalFloor, id) || (known === null && covers(progress.executed, id)))
    return { reply: { kind: "settled" }, writes: [] };
  if (known?.phase === "committed") {
    assert(known.value !== null, "committed without a value");
    return { reply: { kind: "committed", value: known.value, deps: known.deps }, writes: [] };
  }
  if (!state.voter) return { reply: notVoting(state), writes: [] };
  const outcome = isOf(known, replica.epoch)
    ? chainOutcomeOf(chain, replica.epoch, id)
    : chainOutcomeOfSlot(chain, replica.epoch, id);
  if (outcome === "nop")
    return { reply: { kind: "committed", value: "nop", deps: NO_DEPS }, writes: [] };
  // An earlier epoch decided it, and this replica lacks the value. The value is fetched. There is
  // no second vote on it.
  if (outcome === "earlier") return { reply: notVoting(state), writes: [] };
  // The id may belong to the next epoch.
  if (!mayTake(state, id)) return { reply: { kind: "frozen", epoch: replica.epoch }, writes: [] };
  const record = recordIn(known, replica.epoch) ?? blankInstance(replica.epoch, id);
  const ballot = nextBallot(seenBallot(record.ballot, above), self);
  return {
    reply: { kind: "started", ballot, epoch: replica.epoch },
    writes: [putInstance({ ...record, ballot })],
  };
}

/**
 * The ballots in the replies of peers are bounded like those in requests, because one message must
 * not use up the counters (PROPOSAL 8).
 */
function seenBallot(own: Ballot, above: Ballot | null): Ballot {
  if (
    above === null ||
    above.epoch !== own.epoch ||
    above.counter >= own.counter + fixedLimits.ballotJumpMax
  )
    return own;
  return compareBallots(above, own) > 0 ? above : own;
}
