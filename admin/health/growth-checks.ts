/**
 * The checks of lag and of what fills the stores. They give at most warnings, so they do not change
 * the exit code of `epoxy doctor`.
 */
import type { ClusterResponse } from "../../epoxy-client/src/core/types.ts";
import { type Finding, finding } from "./finding.ts";
import { formatBytes, plural } from "./format.ts";
import { describeLag, isFallingBehind } from "./lag.ts";
import type { Health } from "./member.ts";
import { describeRetainedLog, describeSpace, isFilling } from "./space.ts";

/** Purging is advised from this number of tombstones, or this share of the smallest store. */
const TOMBSTONES_MAX = 100_000;
const TOMBSTONES_SHARE_MAX = 0.05;

export function checkLag(name: string, { lag }: Health): Finding[] {
  if (lag === undefined) return [];
  const remedy =
    "check its CPU, its store, its log and the bandwidth to it, or lower the write rate";
  return [warnIf(isFallingBehind(lag), `${name} lag`, describeLag(lag), remedy)];
}

export function checkSpace(name: string, { space }: Health): Finding[] {
  if (space === undefined) return [];
  const remedy =
    'add capacity, because a full store refuses new data (docs/operating/runbook.md, "Free space in a store"). The dashboard\'s "Largest writers" shows who fills it';
  const log = describeRetainedLog(space);
  return [
    warnIf(isFilling(space), `${name} space`, describeSpace(space), remedy),
    ...(log === null ? [] : [finding(`${name} log`, true, log, "")]),
  ];
}

/** Servers lower their bound to the smallest voter's capacity, but not to its free space. */
export function checkRoomForLog(members: readonly Health[]): Finding[] {
  const voters = members.filter(({ votes }) => votes);
  return voters.flatMap(({ id, name, space }) => {
    if (space?.capacityBytes == null) return [];
    // Its own log is part of the one that the others keep.
    const freeBytes = Math.max(
      0,
      space.capacityBytes - space.usedBytes + (space.contents?.log ?? 0),
    );
    const larger = voters.find(
      (other) => other.id !== id && (other.space?.logBoundBytes ?? 0) > freeBytes,
    );
    if (larger === undefined) return [];
    const found = `${larger.name} keeps up to ${formatBytes(larger.space?.logBoundBytes ?? 0)} of log for a lagging member, but ${name} has room for ${formatBytes(freeBytes)}`;
    return [
      warnIf(
        true,
        `room for the log in ${name}`,
        found,
        `add capacity in ${name}, or its store can fill while it catches up after an outage`,
      ),
    ];
  });
}

export function checkPurging(
  { deletedKeys, forgetsDeletedKeys }: ClusterResponse,
  members: readonly Health[],
): Finding[] {
  if (deletedKeys == null || forgetsDeletedKeys) return [];
  const { count, bytes } = deletedKeys;
  const capacityBytes = Math.min(...members.flatMap(({ space }) => space?.capacityBytes ?? []));
  if (count < TOMBSTONES_MAX && bytes < TOMBSTONES_SHARE_MAX * capacityBytes) return [];
  const found = `off, so every store keeps ${plural(count, "tombstone")} (about ${formatBytes(bytes)}) for ever`;
  const remedy =
    "run `epoxy members purge-tombstones` to see what purging changes for clients, and add --yes to turn it on";
  return [warnIf(true, "purging", found, remedy)];
}

function warnIf(isWarning: boolean, check: string, found: string, fix: string): Finding {
  return isWarning
    ? { check, ok: true, found, fix, warning: true }
    : finding(check, true, found, "");
}
