/**
 * Recognizes the keys of locks, which only their holders may write. Copies, moves and undeletes
 * skip them.
 */
import { consulValueOf, isConsulLock, isConsulRecord } from "../../../lib/input/consul-entries.ts";
import type { WireBytes } from "../core/bytes.ts";
import { mayBeHeld } from "../kv/ttl.ts";
import { defaultOwner, limitIn, parseLockKey } from "../locks/lock-keys.ts";

type Stored = {
  readonly key: WireBytes;
  readonly value: WireBytes | null;
  readonly lease?: string | undefined;
};

/** Whether the name alone says that the key belongs to a lock or to the Consul gateway. */
export function isReserved(key: WireBytes): boolean {
  return parseLockKey(key) !== null || isConsulRecord(key);
}

/**
 * A lock with a named owner is not recognized: it looks like any other key with a lease
 * (spec/LEASES.md step 19).
 */
export function isLock({ key, value, lease }: Stored): boolean {
  if (isReserved(key) || limitIn(value) !== null) return true;
  return (mayBeHeld(lease) && value === defaultOwner) || isConsulLock(consulValueOf(value));
}
