/** The names of records and sets in the backend. Binary strings: one character is one byte. */
import { frontierIds } from "../protocol/frontier.ts";
import { instanceId, ownerOf } from "../protocol/ids.ts";
import {
  ATTACHMENT_PREFIX,
  attachmentName,
  parseStateName,
  REPLICATED_KINDS,
  type ReplicatedKind,
  stateName,
} from "../protocol/state-names.ts";
import type { Frontier, InstanceId, Key, LeaseId, RecordKind, Slot } from "../protocol/types.ts";

const PREFIXES = {
  instance: "i:",
  index: "x:",
  value: "v:",
  idempotency: "r:",
  bucket: "b:",
  lease: "l:",
  replica: "m:replica",
  chain: "m:chain",
  close: "m:close",
  progress: "m:progress",
  slots: "m:slots",
  peers: "m:peers",
  disk: "m:disk",
  ends: "m:ends",
  copied: "m:copied",
  processes: "m:processes",
  previous: "m:previous",
  counts: "m:counts:",
  reports: "m:reports",
  resync: "m:resync",
  backup: "m:backup",
  loss: "m:loss",
} as const satisfies Record<RecordKind, string>;

/** Names of everything besides the records. */
export const SETS = {
  open: "s:open",
  /** The names of replicated records, and those that were moved: see names.lua. */
  state: "s:state",
  leaves: "s:leaves",
  namesInLeaves: "s:namesInLeaves",
  /**
   * From format 9: the bounds of the leaves, the totals of the tombstones, and the cursor of
   * index-tombstones.lua.
   */
  lateBounds: "s:bounds",
  tombstones: "s:tombstones",
  indexedUpTo: "s:indexedUpTo",
  changes: "s:changes",
  changesKept: "s:changesKept",
  lastChange: "s:lastChange",
  digest: "s:digest",
  counter: "s:counter",
  /**
   * The record that a process has claimed: see `claims` in backend.ts. `earlyClaim` is used until
   * there are leaves, and `lateClaim` from format 9.
   */
  earlyClaim: "s:turn",
  claim: "s:claim",
  lateClaim: "s:lateClaim",
} as const;

/**
 * The prefix of every Redis key that the store uses. The shipped ACL and the checks of an installed
 * one are derived from this list.
 */
export const KEY_PREFIXES: readonly string[] = [
  ...new Set(
    [...Object.values(PREFIXES), ...Object.values(SETS), outcomesName("")].map((name) =>
      name.slice(0, name.indexOf(":") + 1),
    ),
  ),
];

export function recordName(kind: RecordKind, id: string): string {
  return PREFIXES[kind] + id;
}

/** The record with this name; null if it is not the name of a record. */
export function refOfName(name: string): { readonly kind: RecordKind; readonly id: string } | null {
  const found = (Object.entries(PREFIXES) as [RecordKind, string][]).find(([, prefix]) =>
    prefix.endsWith(":") ? name.startsWith(prefix) : name === prefix,
  );
  return found === undefined ? null : { kind: found[0], id: name.slice(found[1].length) };
}

/** The name under which the outcomes of a process's last batches are kept. */
export function outcomesName(processId: string): string {
  return `p:${processId}`;
}

export { ATTACHMENT_PREFIX, attachmentName, parseStateName, REPLICATED_KINDS, stateName };
export const VALUE_PREFIX: string = stateName("value", "");
export const VALUES_END = afterPrefix(VALUE_PREFIX) as string;
/**
 * In Redis, it replaces VALUE_PREFIX in the name of a tombstone. It sorts after all other prefixes.
 */
export const TOMBSTONE_PREFIX = "z";
const LEASE_DIGITS = 32;

export function isReplicated(kind: RecordKind): kind is ReplicatedKind {
  return kind === "value" || kind === "idempotency" || kind === "bucket" || kind === "lease";
}

/** The inverse of `attachmentName`. Null for a record. */
export function parseAttachmentName(
  name: string,
): { readonly lease: LeaseId; readonly key: Key } | null {
  if (!name.startsWith(ATTACHMENT_PREFIX)) return null;
  return {
    lease: name.slice(1, 1 + LEASE_DIGITS) as LeaseId,
    key: name.slice(1 + LEASE_DIGITS) as Key,
  };
}

/** The smallest string above all that start with `prefix`; null when there is none. */
export function afterPrefix(prefix: string): string | null {
  for (let end = prefix.length; end > 0; end--) {
    const code = prefix.charCodeAt(end - 1);
    if (code < 255) return prefix.slice(0, end - 1) + String.fromCharCode(code + 1);
  }
  return null;
}

/** Eight bytes, the most significant first, so that members sort like ids. */
export function openMember(id: number): string {
  const high = Math.floor(id / 2 ** 32);
  const low = id % 2 ** 32;
  return String.fromCharCode(
    high >>> 24,
    (high >>> 16) & 255,
    (high >>> 8) & 255,
    high & 255,
    low >>> 24,
    (low >>> 16) & 255,
    (low >>> 8) & 255,
    low & 255,
  );
}

export function openMemberId(member: string): InstanceId {
  let id = 0;
  for (let i = 0; i < 8; i++) id = id * 256 + member.charCodeAt(i);
  return id as InstanceId;
}

/** One range of members for each column that the frontier covers. */
export function openRanges(frontier: Frontier): { readonly from: string; readonly to: string }[] {
  return frontierIds(frontier).map((id) => ({
    from: openMember(instanceId(ownerOf(id), 0 as Slot)),
    to: openMember(id),
  }));
}
