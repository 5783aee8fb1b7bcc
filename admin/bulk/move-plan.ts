/** What `epoxy cp` and `epoxy mv` do with one key, and the transaction that does it. */
import {
  areSame,
  fromWire,
  toShortWire,
  type WireBytes,
} from "../../epoxy-client/src/core/bytes.ts";
import type { KeyResponse, TxnJson } from "../../epoxy-client/src/core/types.ts";
import { isLock, isReserved } from "../../epoxy-client/src/history/is-lock.ts";
import { mayBeHeld } from "../../epoxy-client/src/kv/ttl.ts";

export type Move = {
  readonly from: WireBytes;
  readonly to: WireBytes;
  readonly isPrefix: boolean;
  /** Whether the source stays. */
  readonly isCopy: boolean;
  /**
   * What happens if a destination exists with another value or lease: nothing is changed at all, it
   * is replaced, or its source stays.
   */
  readonly ifExists: "refuse" | "overwrite" | "skip";
  /**
   * Includes keys with a lease other than a TTL. A lock with a named owner is such a key
   * (spec/LEASES.md step 19), so only the user can tell.
   */
  readonly includesLeased: boolean;
};

/** Why a key is skipped. Each text completes "3 keys skipped: ". */
export const skipReasons = {
  lock: "the source or the destination belongs to a lock or to the Consul gateway",
  leased: "the source or the destination has a lease, and may be a lock",
  exists: "the destination exists with another value or lease",
  leaseEnded: "the lease has ended, or is from before a restore",
  leaseFull: "the lease cannot take more keys",
  leaseForbidden: "the lease has keys that the token may not write",
  unapproved: "the source or the destination was written after the preview",
  contended: "the source or the destination kept changing",
} as const;
export type SkipReason = keyof typeof skipReasons;
/** `same`: the destination has the value and the lease already, as after an interrupted copy. */
export type Outcome = "create" | "overwrite" | "same" | SkipReason;

export type Pair = { readonly source: KeyResponse; readonly to: WireBytes };
/** `version` is that of the destination, or null if it is absent. */
export type Step = Pair & {
  readonly outcome: Outcome;
  readonly version: number | null;
  readonly destinationLease?: string | undefined;
};

export function isSkipped(outcome: Outcome): outcome is SkipReason {
  return outcome in skipReasons;
}

export function planStep(move: Move, pair: Pair, destination: KeyResponse | null): Step {
  return {
    ...pair,
    outcome: outcomeOf(move, pair, destination),
    version: destination?.version ?? null,
    destinationLease: destination?.lease,
  };
}

function outcomeOf(move: Move, { source, to }: Pair, destination: KeyResponse | null): Outcome {
  if (isLock(source) || isReserved(to) || (destination !== null && isLock(destination)))
    return "lock";
  if (!move.includesLeased && (mayBeHeld(source.lease) || mayBeHeld(destination?.lease)))
    return "leased";
  if (destination === null) return "create";
  if (destination.lease === source.lease && areSame(destination.value, source.value)) return "same";
  return move.ifExists === "overwrite" ? "overwrite" : "exists";
}

/**
 * One transaction for all steps. It checks the versions that they were planned on, so it destroys
 * no write that it has not seen, however late it is executed.
 */
export function buildMoveTxn({ isCopy }: Move, steps: readonly Step[]): TxnJson {
  // The copy of one key needs no check of its source, which may change too often to pass one. For
  // several keys, the checks make a snapshot. A lease may be released as soon as its key has
  // another one (spec/LEASES.md step 29).
  const checksSources = !isCopy || steps.length > 1 || steps[0]?.source.lease !== undefined;
  return {
    kind: "txn",
    checks: steps.flatMap(({ source, to, version }) => [
      ...(checksSources ? [{ key: source.key, expectVersion: source.version }] : []),
      version === null ? { key: to, expectOneOf: [null] } : { key: to, expectVersion: version },
    ]),
    commands: steps.flatMap(({ source: { key, value, lease }, to, outcome }) => [
      ...(outcome === "same"
        ? []
        : [{ kind: "set", key: to, value: shortest(value), ...(lease && { lease }) } as const]),
      ...(isCopy ? [] : [{ kind: "delete", key } as const]),
    ]),
  };
}

function shortest(value: WireBytes): WireBytes {
  return typeof value === "string" ? toShortWire(fromWire(value)) : value;
}
