/**
 * Decides when it is this process's turn to recover an undecided instance (PROPOSAL 63 to 65). An
 * instance is tracked from when it is first seen undecided until a sweep no longer finds it so. All
 * times are of this process's monotonic clock, and are reset by a restart. Turns only keep
 * recoveries from preempting each other: ballots make them safe at any time.
 */
import { compareBallots } from "../../protocol/ballot.ts";
import { linkOf } from "../../protocol/chain.ts";
import { ownerOf } from "../../protocol/ids.ts";
import type { Limits } from "../../protocol/limits.ts";
import type { Ballot, InstanceId, InstanceRecord, ReplicaId } from "../../protocol/types.ts";
import { valueWeight } from "../../protocol/wire/weight.ts";
import { type Context, currentLink, suspected } from "../core/context.ts";
import { beyondMs } from "../core/quorum-call.ts";
import { baseTimeoutMs, slowQuorumMs } from "../core/round-trips.ts";

/** What this process remembers about an instance that is not decided here. */
export type Stuck = {
  readonly firstSeenMs: number;
  attempts: number;
  lastAttemptMs: number;
  /** The size of its value; 0 if the value is not known. */
  bytes: number;
  /** The ballot of the last recovery that is seen in its record. */
  ballot: Ballot | null;
  /** Whether the value was accepted here at that ballot. */
  isAccepted: boolean;
  /**
   * When the turn of that recovery began: when this process saw the ballot, or that the value was
   * accepted at it.
   */
  turnStartMs: number;
  /** Whether it has qualified for a hedge, so that it is no longer left to its owner (step 74). */
  isLate: boolean;
};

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
  isDue(id: InstanceId): boolean;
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
    turnLeftMs: (id) => turnLeftMs(ctx, all.get(id)),
    isDue: (id) => isDue(ctx, id, all.get(id)),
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

/**
 * The extra time that recovering a large value may take. The replies to Recover, Validate and
 * Accept each carry the value.
 */
export function recoveryMs(bytes: number, limits: Limits): number {
  return 3 * beyondMs(bytes, limits);
}

/**
 * The time left in the turn of the recovery seen in the record. 0 or less if there is none
 * (step 65b).
 */
function turnLeftMs(ctx: Context, stuck: Stuck | undefined): number {
  if (stuck === undefined || stuck.ballot === null) return -Infinity;
  const { replica, counter } = stuck.ballot;
  const smallMs = Math.min(baseMs(ctx) * 2 ** (counter - 1), ctx.limits.recoverBackoffMsMax);
  // Most links are faster than the message timeouts assume, so the full time is granted only after
  // two ballots have failed.
  const valueMs = suspected(ctx, replica)
    ? 0
    : recoveryMs(stuck.bytes, ctx.limits) * Math.min(1, 2 ** (counter - 3));
  return stuck.turnStartMs + smallMs + valueMs - ctx.clock.monotonicMs();
}

/**
 * Whether this process should recover the instance now. The owner goes first, for seconds if it is
 * reachable: a recovery preempts a working owner, and may make its instance a Nop (rule c). That
 * wait ends once a hedge has preempted it. Then the voters take turns, so that recoveries rarely
 * duel. There is no wait if the instance blocks execution and its owner cannot finish it. Retries
 * back off exponentially.
 */
function isDue(ctx: Context, id: InstanceId, stuck: Stuck | undefined): boolean {
  const isOver = hasSuccessor(ctx);
  // This process finishes the instances that it leads: a recovery would only preempt it. In an
  // epoch that is over it cannot.
  if (ctx.inFlight.leading.has(id) && !isOver) return false;
  if (stuck === undefined) return false;
  const base = baseMs(ctx);
  const liveOwnerMs = Math.max(base, ctx.limits.ownerTimeoutMs);
  const leftMs =
    isLeftToOwner(ctx, id) && !(stuck.isLate && stuck.ballot !== null) ? liveOwnerMs : 0;
  // An unknown payload of a suspected owner may be behind a cut link, so its commit gets time to be
  // fetched (step 73).
  const isUrgent = ctx.blocked.urgent.has(id) && (leftMs > 0 || stuck.bytes > 0);
  const graceMs = isUrgent || isOver ? leftMs : leftMs === 0 ? base : 2 * leftMs;
  const backoff =
    stuck.attempts === 0
      ? 0
      : Math.min(base * 2 ** stuck.attempts, ctx.limits.recoverBackoffMsMax) *
        (0.5 + ctx.random.next());
  const turn = rank(ctx, id, stuck) * (isOver ? base : base / 2);
  const sinceMs = stuck.attempts === 0 ? stuck.firstSeenMs : stuck.lastAttemptMs;
  return (
    ctx.clock.monotonicMs() - sinceMs >= graceMs + backoff + turn &&
    turnLeftMs(ctx, stuck) + turn <= 0
  );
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

/** The base of steps 63 and 65a. */
function baseMs(ctx: Context): number {
  return hasSuccessor(ctx) ? drainTurnMs(ctx) : baseTimeoutMs(ctx);
}

/** How long a recovery by this replica takes, including the broadcast of its result (step 65a). */
function drainTurnMs(ctx: Context): number {
  return Math.max(ctx.limits.drainTurnMs, 4 * slowQuorumMs(ctx));
}
