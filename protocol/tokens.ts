/**
 * The base of fencing tokens (LEASES 16). It is kept in the high bits of the members key's version,
 * so every replica and every snapshot has it.
 */
import { VERSIONS_OF_A_RESTORE } from "./members.ts";

/** A base is a multiple of this. The low bits of the version count changes of the members. */
const BASE_STEP = 2 ** 20;

/**
 * What a restore adds to every version by default (LEASES 17). It is less than the step of the
 * base, so tokens grow even if the next restore takes it back.
 */
export const RESTORE_BUMP = 1_000_000;

/**
 * The highest base that a backup or an operator may name. It leaves about 2^48 for key versions
 * below 2^53.
 */
export const TOKEN_BASE_MAX = 2 ** 53 - 2 ** 48;

/** A wall clock outside these years is certainly wrong, and is ignored. */
const PLAUSIBLE_MS = { from: Date.UTC(2020, 0), to: Date.UTC(2200, 0) };

export function tokenBaseOf(membersVersion: number): number {
  return Math.floor(membersVersion / BASE_STEP) * BASE_STEP;
}

/**
 * The version that a restore gives the members key. `floor` is the old cluster's base, or a token
 * that the operator named.
 */
export function restoredVersion(floor: number): number {
  return Math.ceil(floor / BASE_STEP) * BASE_STEP + VERSIONS_OF_A_RESTORE;
}

export type NewBase = {
  readonly base: number;
  /** How long the bootstrap must wait, so that any later one reads a higher base from the clock. */
  readonly waitMs: number;
  readonly isFromClock: boolean;
};

/**
 * Chooses the base of a restored cluster: the time in microseconds, or `restored` if the clock is
 * not ahead of the old base.
 */
export function newTokenBase(restored: number, wallMs: number): NewBase {
  const base = tokenBaseOf(wallMs * 1_000);
  const isFromClock =
    wallMs >= PLAUSIBLE_MS.from &&
    wallMs < PLAUSIBLE_MS.to &&
    base > restored - VERSIONS_OF_A_RESTORE;
  if (!isFromClock) return { base: restored, waitMs: 0, isFromClock };
  // One millisecond more, because timers may fire early by that much.
  return { base, waitMs: Math.ceil((base + BASE_STEP) / 1_000 - wallMs) + 1, isFromClock };
}
