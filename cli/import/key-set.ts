/** The keys of an import's source, held in memory to be compared with the cluster. */

import {
  type Bytes,
  lengthOf,
  toPooledBytes,
  toWire,
  type WireBytes,
} from "../../epoxy-client/src/core/bytes.ts";
import { exhaustedHeapMib } from "../../epoxy-client/src/core/heap.ts";
import { isLock } from "../../epoxy-client/src/history/is-lock.ts";
import { type Expiry, joinsName } from "../../lib/input/entry-formats.ts";
import { quantity } from "../../lib/input/quantity.ts";
import { UsageError } from "../exit.ts";
import type { Problem } from "./problems.ts";

/**
 * A key with one character for each byte, so that equal keys are equal strings, and sort as in a
 * list.
 */
export type Name = string;
export type KeySet = {
  readonly values: ReadonlyMap<Name, WireBytes>;
  /** The TTL of each key of `values` that has one. */
  readonly expiries: ReadonlyMap<Name, Expiry>;
  /**
   * The leased and expired keys, locks and gateway records of the source. They are neither written
   * nor pruned.
   */
  readonly leased: ReadonlySet<Name>;
  /**
   * The keys of skipped files. A file may stand for a folder, so the keys below it are not pruned
   * either.
   */
  readonly skipped: Set<Name>;
  readonly warnings: string[];
  readonly problems: Problem[];
  /**
   * Replaces an earlier entry of the key. A null value is a tombstone.
   * @throws UsageError beyond the limits
   */
  set(name: Name, value: WireBytes | null, isLeased?: boolean, expiry?: Expiry): void;
};

const KEYS_MAX = 1_000_000;
const CHARS_MAX = 512 * 2 ** 20;
/** What a key takes in memory besides its characters, and what the next stage will need for it. */
const KEY_BYTES = 100;
const HEAP_CHECK_EVERY_BYTES = 2 ** 20;

export function createKeySet(): KeySet {
  const values = new Map<Name, WireBytes>();
  const expiries = new Map<Name, Expiry>();
  const leased = new Set<Name>();
  const checkHeap = createHeapCheck("source");
  let chars = 0;
  const set: KeySet["set"] = (name, value, isLeased = false, expiry) => {
    chars -= lengthOf(values.get(name));
    if (values.delete(name) || leased.delete(name)) chars -= name.length;
    expiries.delete(name);
    if (value === null) return;
    if (!isLeased && expiry?.ttlMs !== undefined) expiries.set(name, expiry);
    if (isLeased) leased.add(name);
    else values.set(name, value);
    chars += name.length + lengthOf(values.get(name));
    checkLimits("source", values.size + leased.size, chars);
    checkHeap(values.size + leased.size, chars);
  };
  return { values, expiries, leased, skipped: new Set(), warnings: [], problems: [], set };
}

export function warnOfJoinedNames(keys: KeySet, prefix: Name): void {
  const [first] = keys.values.keys();
  if (first !== undefined && joinsName(keyNamed(prefix), first.slice(prefix.length)))
    keys.warnings.push(
      "The prefix does not end with a slash, so it runs into the first name of each key. For a folder, end it with /.",
    );
}

/** A copy of a lock would have no holder to release it. */
export function leaveOutLocks(keys: KeySet): void {
  const locks: [Name, WireBytes][] = [];
  for (const [name, value] of keys.values)
    if (isLock({ key: keyNamed(name), value })) locks.push([name, value]);
  for (const [name, value] of locks) keys.set(name, value, true);
  if (locks.length > 0)
    keys.warnings.push(
      `${quantity(locks.length, "key")} of locks or of the Consul gateway left out: such keys are written by their holders.`,
    );
}

/** @throws UsageError */
export function checkLimits(what: "source" | "difference", keys: number, chars: number): void {
  if (keys <= KEYS_MAX && chars <= CHARS_MAX) return;
  const limit = keys > KEYS_MAX ? `${KEYS_MAX} keys` : `${CHARS_MAX / 2 ** 20} MiB`;
  throw new UsageError(
    `the ${what} has more than ${limit}, the most that an import compares: import one subfolder at a time`,
  );
}

/** Returns a function to call as the keys grow. It throws a UsageError before the heap is full. */
export function createHeapCheck(
  what: "source" | "difference",
): (keys: number, chars: number) => void {
  let checkedBytes = 0;
  return (keys, chars) => {
    const bytes = keys * KEY_BYTES + chars;
    if (bytes < checkedBytes + HEAP_CHECK_EVERY_BYTES) return;
    checkedBytes = bytes;
    const heapMib = exhaustedHeapMib({ heldBytes: () => bytes, neededBytes: keys * KEY_BYTES });
    if (heapMib !== null)
      throw new UsageError(
        `the ${what} ${beyondHeap(heapMib)}, or import one subfolder at a time. Nothing was written`,
      );
  };
}

export function beyondHeap(heapMib: number): string {
  return `does not fit into this command's heap of ${heapMib} MiB: raise the limit with NODE_OPTIONS=--max-old-space-size=${2 * heapMib}`;
}

export function binaryName(key: Bytes | WireBytes): Name {
  return Buffer.from(toPooledBytes(key, "a key")).toString("latin1");
}

export function keyNamed(name: Name): WireBytes {
  return toWire(Buffer.from(name, "latin1"));
}

/**
 * The name in a Unicode normalization form. A name that is not UTF-8 has none, and is returned as
 * it is.
 */
export function normalized(name: Name, form: "NFC" | "NFD" = "NFC"): Name {
  const text = /[\x80-\xff]/.test(name) ? keyNamed(name) : null;
  return typeof text === "string" ? binaryName(text.normalize(form)) : name;
}
