/**
 * Decides when a recovery is due, for the sweep, a drain and a hedge (PROPOSAL 63 to 65,
 * LATENCY 74).
 * The waits only keep recoveries from preempting an owner or each other: ballots make them safe at
 * any time. These functions are pure, and recovery-schedule.ts gathers their inputs.
 */

import { backoffMs, type JitteredBackoff } from "../../lib/retry/backoff.ts";
import type { Limits } from "../../protocol/limits.ts";
import type { Ballot, ReplicaId } from "../../protocol/types.ts";
import { beyondMs } from "../core/quorum-call.ts";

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
  /** Whether it has qualified for a hedge, and so is no longer left to its owner (LATENCY 74). */
  isLate: boolean;
};

/** What decides how long the turn of a recovery lasts. */
export type TurnTiming = {
  readonly nowMs: number;
  /** The time to decide a small value, and the unit of the waits. */
  readonly baseMs: number;
  /** Whether the coordinator of the last recovery, the replica of `Stuck.ballot`, is suspected. */
  readonly isCoordinatorSuspected: boolean;
};

type InTurn = TurnTiming & {
  /** The drain's rules apply once the epoch is over, whichever loop has found the instance. */
  readonly policy: "sweep" | "drain";
  readonly isOwnerSuspected: boolean;
  /** Whether execution or a read waits for the instance. */
  readonly isBlocking: boolean;
  /** This process's place in the recovery order, from 0. */
  readonly rank: number;
  /** In [0, 1), for the jitter of a retry. */
  readonly random: number;
};

type Hedge = {
  readonly policy: "hedge";
  readonly nowMs: number;
  readonly self: ReplicaId;
  /** The hedge delay for the coordinator of the last recovery, if there is one. */
  readonly coordinatorDelayMs: number;
};

export type Situation = InTurn | Hedge;

/** Whether this process should start a recovery of the instance now. */
export function isRecoveryDue(
  stuck: Readonly<Stuck>,
  situation: Situation,
  limits: Limits,
): boolean {
  if (situation.policy === "hedge") return stuck.isLate && needsNoTurn(stuck, situation, limits);
  const { policy, nowMs, baseMs, rank, random } = situation;
  const retry: JitteredBackoff = {
    firstMs: baseMs,
    maxMs: limits.recoverBackoffMsMax,
    jitter: "centered",
  };
  const retryMs = stuck.attempts === 0 ? 0 : backoffMs(retry, stuck.attempts, random);
  // The voters take turns, so that recoveries rarely duel (PROPOSAL 65 and 65a).
  const staggerMs = rank * (policy === "drain" ? baseMs : baseMs / 2);
  const sinceMs = stuck.attempts === 0 ? stuck.firstSeenMs : stuck.lastAttemptMs;
  return (
    nowMs - sinceMs >= ownerGraceMs(stuck, situation, limits) + retryMs + staggerMs &&
    turnLeftMs(stuck, situation, limits) + staggerMs <= 0
  );
}

/**
 * How long the instance is left to its owner. A reachable owner gets seconds, because a recovery
 * preempts it and may make its instance a Nop (PROPOSAL 63). That reason is gone once a hedge has
 * preempted it, or the epoch is over.
 */
function ownerGraceMs(stuck: Readonly<Stuck>, situation: InTurn, limits: Limits): number {
  const { policy, baseMs, isOwnerSuspected, isBlocking } = situation;
  if (policy === "drain") return 0;
  const isPreempted = stuck.isLate && stuck.ballot !== null;
  if (!isOwnerSuspected && !isPreempted)
    return (isBlocking ? 1 : 2) * Math.max(baseMs, limits.ownerTimeoutMs);
  // An unknown payload may be behind a cut link, so its commit gets time to be fetched
  // (LATENCY 73).
  return isBlocking && stuck.bytes > 0 ? 0 : baseMs;
}

/**
 * Voters that hedge together all take the same counter, and nothing preempts the highest of them,
 * so a first hedge needs no turn. Its coordinator may fail too, so a second one may take over from
 * it (LATENCY 74 and 74c).
 */
function needsNoTurn(
  { ballot, attempts, bytes, turnStartMs }: Readonly<Stuck>,
  { nowMs, self, coordinatorDelayMs }: Hedge,
  limits: Limits,
): boolean {
  if (ballot === null) return attempts === 0;
  if (ballot.counter > 1 || attempts > 1 || ballot.replica === self) return false;
  return nowMs - turnStartMs >= 2 * coordinatorDelayMs + recoveryMs(bytes, limits);
}

/**
 * The time left in the turn of the recovery seen in the record, or at most 0 if there is none.
 * Turns grow with the ballot, or slow recoveries would preempt each other for ever (PROPOSAL 65b).
 */
export function turnLeftMs(stuck: Readonly<Stuck>, timing: TurnTiming, limits: Limits): number {
  if (stuck.ballot === null) return -Infinity;
  const failedBallots = stuck.ballot.counter - 1;
  const smallTurn = { firstMs: timing.baseMs, maxMs: limits.recoverBackoffMsMax };
  // Most links are faster than the message timeouts assume, so the full time is granted only after
  // two ballots have failed.
  const share = Math.min(1, 2 ** failedBallots / 4);
  const valueMs = timing.isCoordinatorSuspected ? 0 : recoveryMs(stuck.bytes, limits) * share;
  return stuck.turnStartMs + backoffMs(smallTurn, failedBallots) + valueMs - timing.nowMs;
}

/**
 * The extra time that recovering a large value may take. The replies to Recover, Validate and
 * Accept each carry the value.
 */
export function recoveryMs(bytes: number, limits: Limits): number {
  return 3 * beyondMs(bytes, limits);
}
