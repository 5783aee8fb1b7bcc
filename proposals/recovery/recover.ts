/**
 * One recovery: decides an instance that its owner left undecided. PROPOSAL 28 to 51, rules a to l.
 */
import { startRecovery } from "../../protocol/acceptor.ts";
import { compareBallots } from "../../protocol/ballot.ts";
import { instanceName, ownerOf } from "../../protocol/ids.ts";
import { getInstance } from "../../protocol/instance.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import type { PeerReplyOf } from "../../protocol/messages.ts";
import type { Thresholds } from "../../protocol/quorum.ts";
import {
  type Candidate,
  concludeRecover,
  concludeValidate,
  concludeWaiting,
  type Proposal,
} from "../../protocol/recovery.ts";
import type {
  Ballot,
  Deps,
  Epoch,
  InstanceId,
  InstanceRecord,
  ReplicaId,
  Value,
} from "../../protocol/types.ts";
import { valueWeight } from "../../protocol/wire/weight.ts";
import { applyStep, type Context, suspected, votersOf } from "../core/context.ts";
import {
  beyondMs,
  quorumCall,
  type Replies,
  startQuorumCall,
  timeFor,
} from "../core/quorum-call.ts";
import { healthyRoundTripMs, quorumRoundTripMs } from "../core/round-trips.ts";
import { commitReported, commitValue } from "../execution/commit.ts";
import { priorityOfRecovery } from "../write/space-priority.ts";
import { recoveryMs } from "./recovery-due.ts";
import type { RecoveryKind, RecoverySchedule } from "./recovery-schedule.ts";
import type { Relay } from "./relay.ts";

/** What a hedge without the owner allows beyond the round trips, for the voters' stores. */
const HEDGE_ROUND_SLACK_MS = 100;

/** How often a waiting recovery sends its Waiting notice again. */
const WAITING_RESEND_MS = 200;

type Round = {
  readonly isHedge: boolean;
  readonly timeoutMs: number;
  readonly id: InstanceId;
  readonly epoch: Epoch;
  readonly ballot: Ballot;
  readonly voters: readonly ReplicaId[];
  readonly need: Thresholds;
  /** null if this replica does not know it. */
  readonly value: Value | null;
};
type Ended =
  | { readonly kind: "committed"; readonly value: Value; readonly deps: Deps }
  /** Another replica had already decided it. */
  | { readonly kind: "known"; readonly value: Value; readonly deps: Deps }
  /** A higher ballot exists, or too few voters replied. Retry later with a higher ballot. */
  | { readonly kind: "aborted"; readonly above: Ballot | null };

export type Recoverer = {
  /** The recoveries in progress in this process. */
  readonly running: ReadonlyMap<InstanceId, Promise<void>>;
  /**
   * Starts the recovery of an instance, unless one runs in this process already. Resolves when it
   * has ended, decided or not.
   */
  recover(id: InstanceId, kind?: RecoveryKind): Promise<void>;
  /** Drops the ballots of all instances but these and those that are being recovered. */
  retainBallots(undecided: ReadonlySet<InstanceId>): void;
};

type State = Pick<Recoverer, "recover"> & {
  readonly schedule: RecoverySchedule;
  readonly relay: Relay;
  /** The higher ballot that preempted a recovery. The next attempt must exceed it. */
  readonly ballotsSeen: Map<InstanceId, Ballot>;
};

export function createRecoverer(ctx: Context, schedule: RecoverySchedule, relay: Relay): Recoverer {
  const running = new Map<InstanceId, Promise<void>>();
  const ballotsSeen = new Map<InstanceId, Ballot>();
  const state: State = { schedule, relay, ballotsSeen, recover };

  function recover(id: InstanceId, kind: RecoveryKind = "recovery"): Promise<void> {
    const current = running.get(id);
    if (current !== undefined) return current;
    const started = recoverOnce(ctx, state, id, kind === "hedge")
      .catch((error) => {
        ctx.stopIfInvariantViolated(error);
        ctx.logFailure("the recovery failed; it is tried again", error, { instance: id });
      })
      .finally(() => running.delete(id));
    running.set(id, started);
    return started;
  }

  return {
    running,
    recover,
    retainBallots(undecided) {
      for (const id of ballotsSeen.keys())
        if (!undecided.has(id) && !running.has(id)) ballotsSeen.delete(id);
    },
  };
}

async function recoverOnce(
  ctx: Context,
  state: State,
  id: InstanceId,
  isHedge: boolean,
): Promise<void> {
  const above = state.ballotsSeen.get(id) ?? null;
  const self = ctx.identity.replica?.self as ReplicaId;
  const knownCounter = state.schedule.stuck.get(id)?.ballot?.counter ?? 0;
  const options = { priority: () => priorityOfRecovery(ctx) };
  const { started, record, replica } = await ctx.store.transact((tx) => {
    // Another process may have started a recovery since the record was read.
    const isTaken = isHedge && (getInstance(tx, id)?.ballot.counter ?? 0) > knownCounter;
    const started = isTaken ? null : applyStep(tx, startRecovery(tx, { id, self, above }));
    return { started, record: getInstance(tx, id), replica: tx.get("replica", "") };
  }, options);
  if (started === null) return;
  if (started.kind === "committed") {
    const { value, deps } = started;
    // If only the chain says that the instance is a Nop, that is not written yet, and
    // execution needs a committed record. A record with a promise of an earlier epoch is not one
    // (PROPOSAL 28).
    if (record?.phase !== "committed" && replica !== null)
      await commitValue(ctx, { id, epoch: replica.epoch }, value, deps, "recovered");
    return;
  }
  if (started.kind !== "started") return;
  if (isHedge) ctx.meter.count("epoxy_hedges_total", { kind: "recovery" });
  else ctx.meter.count("epoxy_recoveries_total");
  ctx.failpoint?.("recovery begun");
  const { voters, need } = votersOf(ctx, started.epoch);
  const round: Round = {
    isHedge,
    timeoutMs: isHedge ? timeFor(record?.value ?? "nop", ctx.limits) : fixedLimits.timeoutMaxMs,
    id,
    epoch: started.epoch,
    ballot: started.ballot,
    voters,
    need,
    value: record?.value ?? record?.initPayload ?? null,
  };
  if (record !== null) state.relay.send(record, voters);
  const ended =
    (isHedge && knownCounter === 0 ? await runWithoutOwner(ctx, state, round) : null) ??
    (await runRound(ctx, state, round));
  if (ended === null) return;
  if (ended.kind === "committed")
    await commitValue(ctx, round, ended.value, ended.deps, "recovered");
  else if (ended.kind === "known")
    await commitReported(ctx, round, ended.value, ended.deps, "recovered");
  else if (ended.above !== null) state.ballotsSeen.set(id, ended.above);
}

/**
 * Runs a first hedge without the owner, which may be overloaded (LATENCY 76). Null if the others
 * are too few or too slow, so the fault may be theirs.
 */
async function runWithoutOwner(ctx: Context, state: State, round: Round): Promise<Ended | null> {
  const self = ctx.identity.replica?.self as ReplicaId;
  const others = round.voters.filter(
    (id) => id !== self && id !== ownerOf(round.id) && !suspected(ctx, id),
  );
  if (ownerOf(round.id) === self || others.length + 1 < round.need.slow) return null;
  const transferMs = beyondMs(valueWeight(round.value ?? "nop"), ctx.limits);
  const timeoutMs =
    2 * quorumRoundTripMs(ctx, others, round.need.slow, healthyRoundTripMs) +
    HEDGE_ROUND_SLACK_MS +
    transferMs;
  return runRound(ctx, state, { ...round, voters: [self, ...others] }, timeoutMs);
}

/**
 * @returns null if no quorum replied to Recover in time. Nothing was concluded then, so the ballot
 *   may be used again (step 30)
 */
async function runRound(
  ctx: Context,
  state: State,
  round: Round,
  timeoutMs = round.timeoutMs,
): Promise<Ended | null> {
  type First = Exclude<ReturnType<typeof concludeRecover>, { readonly kind: "wait" }> | Ended;
  const call = startQuorumCall<First>(ctx, {
    to: round.voters,
    request: { kind: "recover", epoch: round.epoch, id: round.id, ballot: round.ballot },
    timeoutMs,
    awaits: round.value,
    conclude: (replies) => {
      const known = decidedOrLost(replies);
      if (known !== null) return known;
      // This is concluded once, from the first quorum. Later replies count only while the recovery
      // waits for conflicts (rule j4).
      const concluded = concludeRecover({
        thresholds: round.need,
        id: round.id,
        replies: recoverOks(replies),
      });
      return concluded.kind === "wait" ? null : concluded;
    },
  });
  try {
    const first = await call.result;
    if (first === null) return null;
    if (first.kind === "accept") return await accept(ctx, round, first);
    if (first.kind === "validate") return await validate(ctx, state, round, first, call.replies);
    return first;
  } finally {
    call.stop();
  }
}

function recoverOks(replies: Replies): Map<ReplicaId, PeerReplyOf<"recoverOk">> {
  const oks = new Map<ReplicaId, PeerReplyOf<"recoverOk">>();
  for (const [from, reply] of replies) if (reply.kind === "recoverOk") oks.set(from, reply);
  return oks;
}

/**
 * Whether a reply ends the recovery at any step: the voter knows the decision, or has joined a
 * higher ballot.
 */
function decidedOrLost(replies: Replies): Ended | null {
  for (const reply of replies.values()) {
    if (reply.kind === "committed") return { kind: "known", value: reply.value, deps: reply.deps };
    if (reply.kind === "settled" || reply.kind === "staleEpoch")
      return { kind: "aborted", above: null };
    if (reply.kind === "nack") return { kind: "aborted", above: reply.ballot };
  }
  return null;
}

async function accept(ctx: Context, round: Round, { value, deps }: Proposal): Promise<Ended> {
  const ended = await quorumCall<Ended>(ctx, {
    to: round.voters,
    request: {
      kind: "accept",
      epoch: round.epoch,
      id: round.id,
      ballot: round.ballot,
      value,
      deps,
    },
    timeoutMs: round.timeoutMs,
    conclude: (replies) => {
      const oks = [...replies.values()].filter(
        (reply) => reply.kind === "acceptOk" && compareBallots(reply.ballot, round.ballot) === 0,
      );
      if (oks.length >= round.need.slow) return { kind: "committed", value, deps };
      return decidedOrLost(replies);
    },
  });
  ctx.failpoint?.("recovery accepted");
  return ended ?? { kind: "aborted", above: null };
}

async function validate(
  ctx: Context,
  state: State,
  round: Round,
  candidate: Candidate,
  replies: Replies,
): Promise<Ended> {
  type Result =
    Ended | Proposal | { readonly kind: "waitFor"; readonly ids: readonly InstanceId[] };
  const result = await quorumCall<Result>(ctx, {
    to: candidate.quorum,
    request: {
      kind: "validate",
      epoch: round.epoch,
      id: round.id,
      ballot: round.ballot,
      payload: candidate.payload,
      deps: candidate.deps,
    },
    // If a voter fails now, this ballot is lost. So the timeout is short, and the next ballot
    // begins soon.
    timeoutMs: Math.min(
      fixedLimits.timeoutMaxMs,
      ctx.limits.peerTimeoutMs + recoveryMs(valueWeight(candidate.payload), ctx.limits),
    ),
    conclude: (received) => {
      const known = decidedOrLost(received);
      if (known !== null) return known;
      const conflicts = new Map(
        [...received].flatMap(([from, reply]) =>
          reply.kind === "validateOk" ? [[from, reply.conflicts] as const] : [],
        ),
      );
      const concluded = concludeValidate({
        thresholds: round.need,
        id: round.id,
        ...candidate,
        conflicts,
      });
      return concluded.kind === "incomplete" ? null : concluded;
    },
  });
  if (result === null) return { kind: "aborted", above: null };
  if (result.kind === "accept") return accept(ctx, round, result);
  if (result.kind === "waitFor")
    return waitForConflicts(ctx, state, round, candidate, result.ids, replies);
  return result;
}

/**
 * Waits until the conflicting instances decide what this one must be, and recovers them.
 * The Waiting notice is repeated all the time: if one were lost, two recoveries could wait for each
 * other for ever (rule i).
 */
async function waitForConflicts(
  ctx: Context,
  state: State,
  round: Round,
  candidate: Candidate,
  ids: readonly InstanceId[],
  replies: Replies,
): Promise<Ended> {
  const deadlineMs = ctx.clock.monotonicMs() + round.timeoutMs;
  while (ctx.clock.monotonicMs() < deadlineMs && !ctx.stop.signal.aborted) {
    void quorumCall(ctx, {
      to: round.voters,
      request: { kind: "waiting", epoch: round.epoch, id: round.id, count: candidate.count },
      timeoutMs: WAITING_RESEND_MS,
      conclude: (received) => (received.size === round.voters.length ? true : null),
      shouldRetry: () => false,
    });
    // The conflicts of a hedge are recent, and their owners are probably about to commit them.
    if (round.isHedge) for (const id of ids) ctx.blocked.markUrgent(id);
    else for (const id of ids) if (state.schedule.turnLeftMs(id) <= 0) void state.recover(id);
    await ctx.clock.sleep(
      round.isHedge ? ctx.limits.hedgeConflictPollMs : WAITING_RESEND_MS,
      ctx.stop.signal,
    );

    const known = decidedOrLost(replies);
    if (known !== null) return known;
    const [own] = await ctx.store.read("instance", [instanceName(round.id)]);
    if (own?.phase === "committed" && own.value !== null)
      return { kind: "known", value: own.value, deps: own.deps };
    if (own !== null && own !== undefined && compareBallots(own.ballot, round.ballot) > 0)
      return { kind: "aborted", above: own.ballot };
    const records = await ctx.store.read("instance", ids.map(instanceName));
    for (const [i, id] of ids.entries())
      if (records[i]?.phase !== "committed") state.schedule.recordUndecided(id, records[i] ?? null);
    const conflicts = new Map<InstanceId, InstanceRecord | null>(
      ids.map((id, i) => [id, records[i] ?? null]),
    );
    const late = recoverOks(replies);
    const concluded = concludeWaiting({
      thresholds: round.need,
      id: round.id,
      ...candidate,
      waitFor: ids,
      conflicts,
      late,
    });
    if (concluded.kind === "accept") return accept(ctx, round, concluded);
  }
  return { kind: "aborted", above: null };
}
