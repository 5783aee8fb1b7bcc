/**
 * The time and the deleted values of a change, for undelete (spec/KEYS.md, "Deleted values"). They
 * must never make an execution fail.
 */

import { getInstance } from "../../protocol/instance.ts";
import type { Limits } from "../../protocol/limits.ts";
import { overlay } from "../../protocol/overlay.ts";
import type { Change, DeletedState, Key, View, Write } from "../../protocol/types.ts";
import { changeWeight } from "../../protocol/wire/weight.ts";

/** A deleted key, with the version of its tombstone. */
export type Deletion = DeletedState & { readonly key: Key; readonly version: number };

const NONE: readonly DeletedState[] = [];

/**
 * Adds the details to the changes of one component. Deleted values get what the changes leave of
 * `encodedBytesMax`, one by one. The lease is always recorded: `changeWeight` has room for it in
 * the framing of the tombstone.
 *
 * @param before the state before the component
 */
export function withDeleted(
  before: View,
  changes: readonly Change[],
  wallMs: number,
  limits: Limits,
): Change[] {
  if (!changes.some(({ writes }) => writes.some(isDelete)))
    return changes.map((change) => ({
      ...change,
      details: { atMs: proposedMs(before, change, wallMs), deleted: NONE },
    }));
  const latest = overlay(before);
  let bytesLeft = changes.reduce(
    (left, change) => left - changeWeight(change),
    limits.encodedBytesMax,
  );
  return changes.map((change) => {
    const deleted: DeletedState[] = [];
    for (const write of change.writes) {
      if (write.kind !== "value") continue;
      if (isDelete(write)) {
        const { value = null, lease = null } = latest.get("value", write.id) ?? {};
        const isKept = value !== null && value.length <= bytesLeft;
        if (isKept) bytesLeft -= value.length;
        deleted.push({ value: isKept ? value : null, lease });
      }
      latest.put(write);
    }
    return { ...change, details: { atMs: proposedMs(before, change, wallMs), deleted } };
  });
}

/**
 * `seq` is the owner's median clock (PROPOSAL 53b). It is in the future for a purge, and if that
 * clock was fast. A Nop has none.
 */
function proposedMs(view: View, { instance }: Change, wallMs: number): number {
  const value = getInstance(view, instance)?.value ?? "nop";
  return Math.max(0, Math.floor(value === "nop" ? wallMs : Math.min(value.seq, wallMs)));
}

/**
 * The deletions of a change in the order of its writes. A change of an older cluster format has
 * none.
 */
export function deletionsOf({ writes, previous, details }: Change): Deletion[] {
  if (details === undefined || details.deleted.length === 0) return [];
  const deletions: Deletion[] = [];
  for (const [at, write] of writes.filter((each) => each.kind === "value").entries()) {
    const state = details.deleted[deletions.length];
    if (state === undefined || write.record?.value !== null) continue;
    deletions.push({
      key: write.id as Key,
      version: write.record.version,
      lease: state.lease,
      value: previous?.[at]?.value ?? state.value,
    });
  }
  return deletions;
}

/** Purging a tombstone drops the record, and is no delete. */
function isDelete(write: Write): boolean {
  return write.kind === "value" && write.record?.value === null;
}
