/**
 * The names of replicated records in the state index. Members exchange them as cursors and when
 * they compare their records.
 */
import type { RecordKind } from "./types.ts";

/** The kinds of records that are the same at every replica, and that a snapshot transfers. */
export type ReplicatedKind = keyof typeof STATE_PREFIXES;

const STATE_PREFIXES = { value: "k", idempotency: "i", bucket: "b", lease: "l" } as const;
export const REPLICATED_KINDS = Object.keys(STATE_PREFIXES) as readonly ReplicatedKind[];
const STATE_KINDS = new Map(
  Object.entries(STATE_PREFIXES).map(([kind, prefix]) => [
    prefix as string,
    kind as ReplicatedKind,
  ]),
);

/** Sorts after the name of every record, and before the lease attachments. */
export const RECORDS_END = "m";

/** The prefixes set the order of the index: buckets, idempotency records, keys, leases. */
export function stateName(kind: ReplicatedKind, id: string): string {
  return STATE_PREFIXES[kind] + id;
}

/** The inverse of `stateName`. Null for an attachment. */
export function parseStateName(
  name: string,
): { readonly kind: ReplicatedKind; readonly id: string } | null {
  const kind = STATE_KINDS.get(name.charAt(0));
  return kind === undefined ? null : { kind, id: name.slice(1) };
}

/** The name of a kind in metrics, logs and errors. It is fixed, because operators query it. */
export function kindLabel(kind: RecordKind): string {
  return kind === "idempotency" ? "row" : kind;
}

export const ATTACHMENT_PREFIX = "x";

/**
 * The state index entry that attaches a key to a lease. It sorts after all records, so deleting
 * those in order deletes it too.
 */
export function attachmentName(lease: string, key: string): string {
  return ATTACHMENT_PREFIX + lease + key;
}
