/**
 * The fault rates of a run. They are drawn once, and reset to CALM at its end. Rates are
 * probabilities per message or store operation.
 */
import type { Rng } from "./random.ts";

export type FaultProfile = {
  /** Message loss, applied to requests and replies independently. */
  readonly loss: number;
  /** Additional loss of replies, after the receiver has processed the request. */
  readonly replyLoss: number;
  readonly duplicate: number;
  /**
   * Extra delay of up to `slowMs`. The message is reordered, and may arrive after its sender has
   * timed out.
   */
  readonly slow: number;
  readonly slowMs: number;
  /** Per store commit: the process crashes just before or just after the write. */
  readonly crash: number;
  /**
   * Per store operation: the request or reply is lost, the store is unreachable, or the outcome is
   * in doubt.
   */
  readonly storeError: number;
  /** The maximum normal latency of the store. 0 disables it. */
  readonly storeMs: number;
  /** Per store operation: a latency spike of up to a second. */
  readonly storeSlow: number;
  /**
   * Per snapshot page: a record is dropped, at most once per learner. This is outside the fault
   * model, and tests the digest checks.
   */
  readonly snapshotLoss: number;
  /**
   * Per PreAccept, in addition to `loss`. So even a run without other losses has voters that lack
   * the payload of a short Commit.
   */
  readonly preAcceptLoss: number;
  /**
   * A snapshot ends without its source's digest. Only the check at the end of the epoch can then
   * find a loss.
   */
  readonly omitsDigest: boolean;
};

export const CALM: FaultProfile = {
  loss: 0,
  replyLoss: 0,
  duplicate: 0,
  slow: 0,
  slowMs: 0,
  crash: 0,
  storeError: 0,
  storeMs: 0,
  storeSlow: 0,
  snapshotLoss: 0,
  preAcceptLoss: 0,
  omitsDigest: false,
};

/**
 * Snapshot faults while the cluster forms. There are no partitions then, so every difference is
 * detected.
 */
export function drawForming(rng: Rng): FaultProfile {
  return { ...CALM, snapshotLoss: rng.pick([0, 0, 1]), omitsDigest: rng.chance(0.7) };
}

export function drawFaultProfile(rng: Rng): FaultProfile {
  return {
    loss: rng.pick([0, 0, 0.01, 0.05, 0.2]),
    replyLoss: rng.pick([0, 0, 0.02, 0.1]),
    duplicate: rng.pick([0, 0.01, 0.1]),
    slow: rng.pick([0, 0.005, 0.03]),
    slowMs: rng.pick([300, 2_000, 15_000]),
    crash: rng.pick([0, 0, 0.0003, 0.002]),
    storeError: rng.pick([0, 0, 0.001, 0.01]),
    storeMs: rng.pick([0, 0, 0, 0.5, 3]),
    storeSlow: rng.pick([0, 0, 0.0005]),
    snapshotLoss: rng.pick([0, 0, 0.5]),
    preAcceptLoss: 0.03,
    omitsDigest: false,
  };
}
