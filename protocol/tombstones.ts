/**
 * The version floor that every instance carries, so that no version is reused after a tombstone is
 * purged (spec/TOMBSTONES.md).
 */
import { purgesTombstones } from "./format.ts";
import { decodeMembers } from "./members.ts";
import type { Above, ChainLink, Entry, Key, KeyState, Payload, PurgeState, View } from "./types.ts";

/** The state before the first purge day. */
export const NOTHING_PURGED: PurgeState = { day: 0, hour: 0, floor: 0 };

/** Caches the decoded members key. Key states are immutable, and every submit reads this one. */
const known = new WeakMap<KeyState, PurgeState>();

/**
 * The purge day and the version floor, from the members key as executed here. They are cached,
 * since every submit of a purging epoch reads them (TOMBSTONES 2).
 */
function purgeStateOf(view: View): PurgeState {
  const state = view.get("value", "" as Key);
  if (state === null || state.value === null) return NOTHING_PURGED;
  let found = known.get(state);
  if (found === undefined) {
    found = decodeMembers(state.value).forgetting ?? NOTHING_PURGED;
    known.set(state, found);
  }
  return found;
}

/**
 * Adds the purge day and the version floor to a payload, so that all replicas execute it with the
 * same ones. `view` must be that of the transaction that takes D0 (TOMBSTONES 3).
 */
export function withAbove(view: View, link: ChainLink, payload: Payload): Payload {
  if (!purgesTombstones(link)) return payload;
  const { day, floor: version } = purgeStateOf(view);
  return {
    ...payload,
    entries: [
      ...payload.entries,
      { commands: [{ kind: "above", version, day }], idempotency: null },
    ],
  };
}

/**
 * The floor and purge day that the owner attached to these entries. Null in an epoch that does not
 * purge tombstones.
 */
export function aboveOf(entries: readonly Entry[]): Above | null {
  const last = entries.at(-1)?.commands[0];
  return last?.kind === "above" ? last : null;
}
