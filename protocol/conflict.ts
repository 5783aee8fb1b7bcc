/** Which commands conflict (spec/KEYS.md). */
import { unreachable } from "./assert.ts";
import type { Access, Command, Entry, Footprint, Key, LeaseId, Payload } from "./types.ts";

/** Milliseconds of one idempotency bucket. */
export const BUCKET_MS = 3_600_000;
/**
 * With several buckets, processes that register instances at the same time seldom change the same
 * index. There are few, because the record of each closed bucket stays for ever.
 */
export const BUCKETS_PER_HOUR = 16;

/** The whole relation. It is symmetric. */
const CONFLICTS: Readonly<Record<Access, Readonly<Record<Access, boolean>>>> = {
  read: { read: false, write: true, add: true },
  write: { read: true, write: true, add: true },
  add: { read: true, write: true, add: false },
};

export function accessesConflict(a: Access, b: Access): boolean {
  return CONFLICTS[a][b];
}

export function keyFootprint(key: Key): Footprint {
  return `k${key}` as Footprint;
}

export function leaseFootprint(lease: LeaseId): Footprint {
  return `l${lease}` as Footprint;
}

export function idempotencyFootprint(key: string): Footprint {
  return `i${key}` as Footprint;
}

export function bucketFootprint(hour: number, bucket: number): Footprint {
  return `b${bucketName(hour, bucket)}` as Footprint;
}

export function isBucketFootprint(footprint: Footprint): boolean {
  return footprint.startsWith("b");
}

/** `HOUR.BUCKET`, the id of a bucket's record. */
export function bucketName(hour: number, bucket: number): string {
  return `${hour}.${bucket}`;
}

export function timestampHour(stampMs: number): number {
  return Math.floor(stampMs / BUCKET_MS);
}

/**
 * The bucket of all entries of an instance: FNV-1a of their first idempotency key. Every replica
 * must compute the same one, for ever. Any bucket would do, since all buckets of an hour are closed
 * at one point (decision 0018).
 */
export function bucketOf(entries: readonly Entry[]): number {
  const key = entries.find(({ idempotency }) => idempotency !== null)?.idempotency?.key ?? "";
  let hash = 0x811c9dc5;
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ key.charCodeAt(i), 0x01000193);
  return (hash >>> 0) % BUCKETS_PER_HOUR;
}

/**
 * The hours of the entries' idempotency timestamps. An instance touches its bucket in each of these
 * hours.
 */
export function hoursOf(entries: readonly Entry[]): ReadonlySet<number> {
  const hours = new Set<number>();
  for (const { idempotency } of entries)
    if (idempotency !== null) hours.add(timestampHour(idempotency.stampMs));
  return hours;
}

/**
 * The footprints of payloads in use. A payload never changes, and every step from its submit to its
 * pruning needs them.
 */
const known = new WeakMap<Payload, ReadonlyMap<Footprint, Access>>();

/**
 * Everything that a payload touches, and how. A footprint that it touches in two ways counts as
 * written.
 */
export function footprints(payload: Payload): ReadonlyMap<Footprint, Access> {
  let found = known.get(payload);
  if (found === undefined) {
    found = findFootprints(payload);
    known.set(payload, found);
  }
  return found;
}

function findFootprints(payload: Payload): ReadonlyMap<Footprint, Access> {
  const found = new Map<Footprint, Access>();
  const touch = (footprint: Footprint, access: Access) => {
    const before = found.get(footprint);
    found.set(footprint, before === undefined || before === access ? access : "write");
  };
  for (const { commands, idempotency } of payload.entries) {
    for (const command of commands) touchCommand(command, touch);
    if (idempotency !== null) touch(idempotencyFootprint(idempotency.key), "write");
  }
  for (const hour of hoursOf(payload.entries))
    touch(bucketFootprint(hour, bucketOf(payload.entries)), "add");
  return found;
}

function touchCommand(
  command: Command,
  touch: (footprint: Footprint, access: Access) => void,
): void {
  switch (command.kind) {
    case "set":
    case "checkAndSet":
    case "delete":
    case "deleteLeased":
    case "addWithin":
    case "forget":
      return touch(keyFootprint(command.key), "write");
    case "attach":
      touch(leaseFootprint(command.lease), "add");
      return touch(keyFootprint(command.key), "write");
    case "add":
      return touch(keyFootprint(command.key), "add");
    case "get":
      return touch(keyFootprint(command.key), "read");
    case "txn": {
      for (const { key } of command.checks) touch(keyFootprint(key), "read");
      // An add inside a transaction depends on the checks. It does not commute, so it is a write of
      // its key.
      for (const inner of command.commands)
        touch(keyFootprint(inner.key), inner.kind === "get" ? "read" : "write");
      for (const inner of command.commands)
        if (inner.kind === "attach") touch(leaseFootprint(inner.lease), "add");
      return;
    }
    case "grantLease":
    case "endLease":
    case "releaseLease":
      return touch(leaseFootprint(command.lease), "write");
    case "renewLease":
      return touch(leaseFootprint(command.lease), "add");
    case "above":
      return;
    case "closeBucket":
      return touch(bucketFootprint(command.hour, command.bucket), "write");
    default:
      return unreachable(command);
  }
}
