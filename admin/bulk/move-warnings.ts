/**
 * What a copy or move does that its user may not expect. A warning changes neither the keys that
 * are written nor the exit code.
 */
import { areSame, fromWire, type WireBytes } from "../../epoxy-client/src/core/bytes.ts";
import type { Mover } from "./move-pages.ts";
import { isSkipped, type Move, type Step } from "./move-plan.ts";

/** Each text completes "3 keys with a warning: ". */
export const keyWarnings = {
  gainsTtl:
    "a permanent destination gets the TTL or lease of its source, and is deleted when that expires. Remove the TTL to keep it",
  losesTtl:
    "the destination loses its TTL or lease, and never expires. Set its TTL again if it needs one",
  sharesTtl: "the destination gets the lease of its source, and is deleted when that expires",
} as const;
export type KeyWarning = keyof typeof keyWarnings;

const slash = "/".charCodeAt(0);

export function warningsOf(
  { isCopy }: Move,
  { source, outcome, destinationLease }: Step,
): KeyWarning[] {
  if (isSkipped(outcome)) return [];
  if (source.lease === undefined) return destinationLease === undefined ? [] : ["losesTtl"];
  if (outcome === "overwrite" && destinationLease === undefined) return ["gainsTtl"];
  // A key that moves to a new name only keeps its TTL.
  return isCopy || (outcome === "overwrite" && destinationLease !== source.lease)
    ? ["sharesTtl"]
    : [];
}

/** A prefix is only text, which users of `cp` do not expect. Null if both names agree. */
export function slashWarning({ from, to, isPrefix }: Move): string | null {
  if (isFolder(from) === isFolder(to)) return null;
  return !isPrefix && isFolder(to)
    ? "The destination ends with a slash, but is the key's whole new name. To put the key into that folder, add its name to the destination."
    : "Only one of the two ends with a slash. The destination is taken as it is, and no slash or name is added.";
}

/**
 * Whether the source is a single key with the name of a folder, as Consul's UI creates, and that
 * folder has other keys.
 * @throws RequestError
 */
export async function leavesContents({
  client,
  move: { from, isPrefix },
  signal,
}: Mover): Promise<boolean> {
  if (isPrefix || !isFolder(from)) return false;
  for await (const { key } of client.listAll({
    prefix: from,
    keysOnly: true,
    read: "linearizable",
    signal,
  }))
    if (!areSame(key, from)) return true;
  return false;
}

function isFolder(name: WireBytes): boolean {
  return fromWire(name).at(-1) === slash;
}
