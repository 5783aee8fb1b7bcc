/**
 * Tracks undecided instances, and gathers what `isRecoveryDue` needs to know about them. An
 * instance is tracked from when it is first seen undecided until a sweep no longer finds it so. All
 * times are of this process's monotonic clock, and are reset by a restart.
 */
import { compareBallots } from "../../protocol/ballot.ts";
import { linkOf } from "../../protocol/chain.ts";
import { ownerOf } from "../../protocol/ids.ts";
import type { InstanceId, InstanceRecord, ReplicaId } from "../../protocol/types.ts";
import { valueWeight } from "../../protocol/wire/weight.ts";
import { type Context, currentLink, suspected } from "../core/context.ts";
import { baseTimeoutMs, slowQuorumMs } from "../core/round-trips.ts";
import { hedgeDelayMs } from "./hedge-delay.ts";
import {
  isRecoveryDue,
  type Situation,
  type Stuck,
  type TurnTiming,
  turnLeftMs,
} from "./recovery-due.ts";

/**
 * A hedge is a recovery that starts early, while the owner may still work on the instance
 * (LATENCY 74).
 */
export type RecoveryKind = "recovery" | "hedge";

/** Methods without a comment are documented at the functions that implement them. */
export type RecoverySchedule = {
  /** The undecided instances, as the last sweeps and drains have seen them. */
  readonly stuck: ReadonlyMap<InstanceId, Readonly<Stuck>>;
  recordUndecided(id: InstanceId, record: InstanceRecord | null): void;
  recordLate(id: InstanceId, record: InstanceRecord | null): void;
  /** Called when this process starts a recovery of the instance, for the backoff. */
  recordAttempt(id: InstanceId): void;
  /** Drops all instances but these. */
  retain(undecided: ReadonlySet<InstanceId>): void;
  turnLeftMs(id: InstanceId): number;
  isDue(id: InstanceId, kind: RecoveryKind): boolean;
};

export function createRecoverySchedule(ctx: Context): RecoverySchedule {
  const all = new Map<InstanceId, Stuck>();
  return {
    stuck: all,
    recordUndecided: (id, record) => recordUndecided(ctx, all, id, record),
    recordLate(id, record) {
      recordUndecided(ctx, all, id, record);
      (all.get(id) as Stuck).isLate = true;
    },
    recordAttempt(id) {
      const stuck = all.get(id) as Stuck;
      stuck.attempts++;
      stuck.lastAttemptMs = ctx.clock.monotonicMs();
    },
    retain(undecided) {
      for (const id of all.keys()) if (!undecided.has(id)) all.delete(id);
    },
    turnLeftMs(id) {
      const stuck = all.get(id);
      if (stuck === undefined) return -Infinity;
      return turnLeftMs(stuck, turnTiming(ctx, stuck), ctx.limits);
    },
    isDue(id, kind) {
      const stuck = all.get(id);
      if (stuck === undefined || (kind === "recovery" && willFinishHere(ctx, id))) return false;
      return isRecoveryDue(stuck, situationOf(ctx, id, stuck, kind), ctx.limits);
    },
  };
}

/**
 * Tracks an undecided instance from its current record. A recovery that has made progress restarts
 * its turn (step 65b).
 */
function recordUndecided(
  ctx: Context,
  all: Map<InstanceId, Stuck>,
  id: InstanceId,
  record: InstanceRecord | null,
): void {
  const now = ctx.clock.monotonicMs();
  const stuck = all.get(id) ?? {
    firstSeenMs: now,
    attempts: 0,
    lastAttemptMs: now,
    bytes: 0,
    ballot: null,
    isAccepted: false,
    turnStartMs: now,
    isLate: false,
  };
  all.set(id, stuck);
  if (record === null) return;
  const { ballot, phase, acceptedBallot, value, initPayload } = record;
  const known = value ?? initPayload;
  if (stuck.bytes === 0 && known !== null) stuck.bytes = valueWeight(known);
  const isAccepted = phase === "accepted" && compareBallots(acceptedBallot, ballot) === 0;
  const isKnown =
    stuck.ballot !== null &&
    compareBallots(ballot, stuck.ballot) === 0 &&
    isAccepted === stuck.isAccepted;
  if (ballot.counter > 0 && !isKnown)
    Object.assign(stuck, { ballot, isAccepted, turnStartMs: now });
}

function turnTiming(ctx: Context, { ballot }: Stuck): TurnTiming {
  return {
    nowMs: ctx.clock.monotonicMs(),
    baseMs: baseMs(ctx),
    isCoordinatorSuspected: ballot !== null && suspected(ctx, ballot.replica),
  };
}

function situationOf(ctx: Context, id: InstanceId, stuck: Stuck, kind: RecoveryKind): Situation {
  if (kind === "hedge")
    return {
      policy: "hedge",
      nowMs: ctx.clock.monotonicMs(),
      self: ctx.identity.replica?.self as ReplicaId,
      coordinatorDelayMs: stuck.ballot === null ? 0 : hedgeDelayMs(ctx, stuck.ballot.replica),
    };
  return {
    policy: hasSuccessor(ctx) ? "drain" : "sweep",
    isOwnerSuspected: suspected(ctx, ownerOf(id)),
    isBlocking: ctx.blocked.urgent.has(id),
    rank: rank(ctx, id, stuck),
    random: stuck.attempts === 0 ? 0 : ctx.random.next(),
    ...turnTiming(ctx, stuck),
  };
}

/**
 * This process finishes the instances that it leads, and a recovery would only preempt it. In an
 * epoch that is over it cannot (PROPOSAL 64).
 */
function willFinishHere(ctx: Context, id: InstanceId): boolean {
  return ctx.inFlight.leading.has(id) && !hasSuccessor(ctx);
}

/**
 * Whether the owner may still finish it: the owner is reachable, and the epoch is not over. It may
 * be another process of this replica.
 */
export function isLeftToOwner(ctx: Context, id: InstanceId): boolean {
  return !suspected(ctx, ownerOf(id)) && !hasSuccessor(ctx);
}

/**
 * Whether this replica's epoch is over. Owners then get no further OKs to a pre-accept
 * (RECONFIGURE 4).
 */
function hasSuccessor(ctx: Context): boolean {
  const { replica, chain } = ctx.identity;
  return replica !== null && linkOf(chain, replica.epoch + 1) !== null;
}

/**
 * This process's rank in the recovery order. A reachable owner is first, and the others follow in
 * an order derived from the id. The replica of the last failed ballot is last, since it may be the
 * cause of the failure.
 */
function rank(ctx: Context, id: InstanceId, stuck: Stuck): number {
  const owner = ownerOf(id);
  const self = ctx.identity.replica?.self as ReplicaId;
  const failed = stuck.ballot?.replica ?? null;
  // In an epoch that is over, the process that led the instance comes before the other processes of
  // its replica.
  if (owner === self && failed !== self)
    return hasSuccessor(ctx) && !ctx.inFlight.leading.has(id) && !ctx.inFlight.proposals.has(id)
      ? 1
      : 0;
  const voters = (currentLink(ctx)?.voters ?? []).filter((voter) => !suspected(ctx, voter));
  const count = Math.max(1, voters.length);
  const last = failed === null ? -1 : voters.indexOf(failed);
  const first = last === -1 ? (id * 31) % count : last + 1;
  const turn = (voters.indexOf(self) - first + count) % count;
  return suspected(ctx, owner) || failed === owner ? turn : turn + 1;
}

/**
 * The unit of the waits. It is shorter in a drain, because all writes wait for its last instance
 * (PROPOSAL 63 and 65a).
 */
function baseMs(ctx: Context): number {
  return hasSuccessor(ctx) ? drainTurnMs(ctx) : baseTimeoutMs(ctx);
}

/** How long a recovery by this replica takes, including the broadcast of its result (step 65a). */
function drainTurnMs(ctx: Context): number {
  return Math.max(ctx.limits.drainTurnMs, 4 * slowQuorumMs(ctx));
}
