/**
 * Decides from repeated reads of one record whether the members really differ, or only lag
 * (INTEGRITY 9 and 10).
 */
import type { InspectedRecord } from "./messages.ts";
import type { ReplicaId } from "./types.ts";

export const DIFFERENCE_KINDS = ["missing", "extra", "stale", "different", "corrupt"] as const;
/**
 * `isTie`: as many members agree with this one as with the other side, so it may be the one that is
 * right.
 */
export type Difference = {
  readonly replica: ReplicaId;
  readonly name: string;
  readonly kind: (typeof DIFFERENCE_KINDS)[number];
  readonly isTie?: true;
};

/**
 * What one member had in each round. Null: no record. A barrier separates the rounds, and all
 * members have the same number.
 */
export type Readings = {
  readonly replica: ReplicaId;
  readonly hasLoss: boolean;
  readonly rounds: readonly (InspectedRecord | null)[];
};

const HASH_MODULUS = 2 ** 48;

export function sumOfHashes(records: readonly InspectedRecord[]): number {
  return records.reduce((sum, { hash }) => (sum + hash) % HASH_MODULUS, 0);
}

/**
 * The differences, which are none if the members agree. Null if the record has changed too often to
 * tell.
 */
export function judge(name: string, members: readonly Readings[]): Difference[] | null {
  const damaged: Difference[] = [];
  const intact = members.filter(({ replica, rounds }) => {
    const damage = rounds.find((record) => record !== null && record.condition !== "intact");
    if (damage != null)
      damaged.push({ replica, name, kind: damage.condition === "lost" ? "missing" : "corrupt" });
    return damage == null;
  });
  const differences =
    byUnchangedRecord(name, intact) ?? byVersion(name, intact) ?? (shareState(intact) ? [] : null);
  return differences === null && damaged.length === 0 ? null : [...damaged, ...(differences ?? [])];
}

/**
 * A record that one member has both before and after a round was not written meanwhile, so all
 * members must have it in that round.
 */
function byUnchangedRecord(name: string, members: readonly Readings[]): Difference[] | null {
  if (
    !members.some(
      ({ rounds }) => rounds.at(-3) != null && rounds.at(-3)?.hash === rounds.at(-1)?.hash,
    )
  )
    return null;
  const states = members.map(({ replica, hasLoss, rounds }) => ({
    replica,
    hasLoss,
    record: rounds.at(-2) ?? null,
  }));
  // A member with proof of a loss is no witness.
  const support = (record: InspectedRecord | null): number =>
    states.filter((state) => !state.hasLoss && state.record?.hash === record?.hash).length;
  const [right = null] = states
    .map(({ record }) => record)
    .sort((a, b) => support(b) - support(a) || (b?.version ?? -1) - (a?.version ?? -1));
  return states.flatMap(({ replica, record }) =>
    record?.hash === right?.hash
      ? []
      : {
          replica,
          name,
          kind: kindOf(record, right),
          ...(support(record) === support(right) && { isTie: true }),
        },
  );
}

function kindOf(record: InspectedRecord | null, right: InspectedRecord | null): Difference["kind"] {
  if (record === null) return "missing";
  if (right === null) return "extra";
  return record.version < right.version ? "stale" : "different";
}

/**
 * Versions only rise. This looks one round back, so that the other rule, which knows the majority,
 * decides wherever it can.
 */
function byVersion(name: string, members: readonly Readings[]): Difference[] | null {
  const version = Math.max(...members.map(({ rounds }) => rounds.at(-3)?.version ?? 0));
  const stale = members.filter(({ rounds }) => (rounds.at(-2)?.version ?? version) < version);
  return stale.length === 0 ? null : stale.map(({ replica }) => ({ replica, name, kind: "stale" }));
}

function shareState(members: readonly Readings[]): boolean {
  const isShared = (record: InspectedRecord | null): boolean =>
    members.every(({ rounds }) => rounds.some((other) => other?.hash === record?.hash));
  return members[0]?.rounds.some(isShared) ?? true;
}
