/**
 * Derives from the records that a transaction writes how the ordered sets, the digest and the
 * tombstone count change. Steps never write these themselves.
 */

import {
  addHash,
  type DigestSum,
  digestOfSum,
  hashOfLease,
  hashOfState,
} from "../proposals/core/digest.ts";
import { assert } from "../protocol/assert.ts";
import { parseInstanceName } from "../protocol/ids.ts";
import type { KeyState, LeaseState, RecordKind, Write } from "../protocol/types.ts";
import type { BatchTransaction } from "./backend.ts";
import type { CacheEntry } from "./cache.ts";
import { attachmentName, isReplicated, openMember, openRanges, stateName } from "./keys.ts";

/** A record that one run of a step read or wrote. */
export type Touched = {
  readonly kind: RecordKind;
  readonly id: string;
  /** Its name in the backend. */
  readonly name: string;
  /** What the step read, which the backend checks; null: the step did not read the record. */
  before: CacheEntry | null;
  write: Write | null;
  /** The new cache entry. Null if the record is not sent to the backend. */
  after: CacheEntry | null;
  /** A record of another kind with the same id. */
  readonly sameId: Touched | undefined;
};

/**
 * Whether the sets or the digest depend on the record that is overwritten. The transaction then
 * reads it before it writes.
 */
export function needsBefore({ kind, record }: Write): boolean {
  return kind === "instance" ? record !== null : isReplicated(kind);
}

export type Derived = Required<
  Pick<BatchTransaction, "open" | "state" | "tombstones" | "digestDelta" | "tombstonesDelta">
>;

/** @param record the record of a key */
export function isTombstone(record: CacheEntry["record"]): boolean {
  return record !== null && (record as KeyState).value === null;
}

export function derive(writes: readonly Touched[]): Derived {
  const open = {
    adds: [] as string[],
    drops: [] as string[],
    upTo: [] as { from: string; to: string }[],
  };
  const state = { adds: [] as string[], drops: [] as string[] };
  const digest: DigestSum = [0, 0, 0, 0];
  const tombstonesDelta = { count: 0, keyBytes: 0 };
  let tombstones: typeof state | undefined;
  for (const { kind, id, write, before, after } of writes) {
    if (write === null || after === null) continue;
    if (write.kind === "progress" && write.record !== null)
      open.upTo.push(...openRanges(write.record.executed));
    if (kind === "instance" && write.record === null) open.drops.push(instanceMember(id));
    if (!needsBefore(write)) continue;
    assert(before !== null, "a derived put reads what it replaces");
    const appears = before.record === null && after.record !== null;
    const disappears = before.record !== null && after.record === null;
    if (kind === "instance") {
      if (appears) open.adds.push(instanceMember(id));
    } else if (isReplicated(kind)) {
      if (appears) state.adds.push(stateName(kind, id));
      if (disappears) state.drops.push(stateName(kind, id));
    }
    if (kind === "value") {
      const old = attachmentOf(id, before);
      const now = attachmentOf(id, after);
      if (old !== now && old !== null) state.drops.push(old);
      if (old !== now && now !== null) state.adds.push(now);
      const wasDeleted = isTombstone(before.record);
      const isDeleted = isTombstone(after.record);
      if (wasDeleted || isDeleted) {
        tombstones ??= { adds: [], drops: [] };
        (isDeleted ? tombstones.adds : tombstones.drops).push(stateName(kind, id));
        const added = Number(isDeleted) - Number(wasDeleted);
        tombstonesDelta.count += added;
        tombstonesDelta.keyBytes += added * id.length;
      }
    }
    if (kind === "value" || kind === "lease") {
      addHash(digest, hashOfEntry(kind, id, after), 1);
      addHash(digest, hashOfEntry(kind, id, before), -1);
    }
  }
  return { open, state, tombstones, digestDelta: digestOfSum(digest), tombstonesDelta };
}

function hashOfEntry(kind: "value" | "lease", id: string, entry: CacheEntry): string {
  entry.hash ??=
    kind === "value"
      ? hashOfState(id, entry.record as KeyState | null)
      : hashOfLease(id, entry.record as LeaseState | null);
  return entry.hash;
}

function attachmentOf(key: string, { record }: CacheEntry): string | null {
  const lease = (record as KeyState | null)?.lease;
  return lease === undefined ? null : attachmentName(lease, key);
}

export function instanceMember(name: string): string {
  const id = parseInstanceName(name);
  assert(id !== null, `not an instance name: ${name}`);
  return openMember(id);
}
