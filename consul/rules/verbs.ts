/** The effect of each of Consul's KV verbs on one key. */
import type { ConsulValue } from "../../lib/input/consul-value.ts";
import type { Lock, Session } from "./records.ts";

export const READ_VERBS = [
  "get",
  "get-or-empty",
  "check-index",
  "check-session",
  "check-not-exists",
] as const;
export const VERBS = [
  ...READ_VERBS,
  "set",
  "cas",
  "lock",
  "unlock",
  "delete",
  "delete-cas",
] as const;

export type Operation = {
  readonly verb: (typeof VERBS)[number];
  readonly key: string;
  readonly value: Uint8Array;
  readonly flags: bigint;
  readonly index: bigint;
  readonly session: string | null;
};
export const NO_ARGUMENTS: Omit<Operation, "verb" | "key"> = {
  value: new Uint8Array(),
  flags: 0n,
  index: 0n,
  session: null,
};

export type KeyState = {
  readonly item: ConsulValue | null;
  /**
   * null once this transaction has changed the key, since its index is known only after the commit.
   */
  readonly index: number | null;
  readonly lock: Lock | null;
  /**
   * The stored bytes may differ from `item`, because the header is stale or the key is busy. So no
   * write can be skipped.
   */
  readonly mustWrite?: boolean;
};

/** Why an operation is refused. The message is Consul's. */
export type Failure = { readonly kind: "unmet" | "badSession"; readonly message: string };
const unmet = (message: string): Failure => ({ kind: "unmet", message });
const badSession = (message: string): Failure => ({ kind: "badSession", message });

/**
 * @param session the record of the operation's session; null if that has ended
 * @returns the next state, or why Consul refuses the operation
 */
export function applyVerb(
  operation: Operation,
  state: KeyState,
  session: Session | null,
): KeyState | Failure {
  const { verb, value, flags, index, session: id } = operation;
  const { item, lock } = state;
  const key = JSON.stringify(operation.key);
  const holder = item?.session ?? null;
  const isIndex = item !== null && state.index !== null && BigInt(state.index) === index;
  // A lock-delay outlasts the key.
  const delay = lock?.session === null ? lock : null;
  const set = () =>
    withItem(
      state,
      { value, flags, lockIndex: 0, session: holder },
      holder === null ? delay : lock,
    );
  switch (verb) {
    case "set":
      return set();
    case "cas":
      return (index === 0n ? item === null : isIndex)
        ? set()
        : unmet(`failed to set key ${key}, index is stale`);
    case "delete":
      return withItem(state, null, delay);
    case "delete-cas":
      return item === null || isIndex
        ? withItem(state, null, delay)
        : unmet(`failed to delete key ${key}, index is stale`);
    case "lock": {
      if (delay !== null) return unmet(`failed to lock key ${key} due to lock delay`);
      if (id === null) return badSession("missing session");
      if (session === null) return badSession(`invalid session "${id}"`);
      if (holder !== null && holder !== id)
        return unmet(`failed to lock key ${key}, lock is already held`);
      const lockIndex = (item?.lockIndex ?? 0) + (holder === null ? 1 : 0);
      const held =
        lock?.session === id
          ? lock
          : { session: id, behavior: session.behavior, delayMs: session.delayMs };
      return withItem(state, { value, flags, lockIndex, session: id }, held);
    }
    case "unlock":
      if (id === null) return badSession("missing session");
      if (item === null || holder !== id || session === null)
        return unmet(`failed to unlock key ${key}, lock isn't held, or is held by another session`);
      return withItem(state, { value, flags, lockIndex: item.lockIndex, session: null }, null);
    case "get":
      return item === null ? unmet(`key ${key} doesn't exist`) : state;
    case "get-or-empty":
      return state;
    case "check-not-exists":
      return item === null ? state : unmet(`key ${key} exists`);
    case "check-index":
      if (item === null) return unmet(`failed to check index, key ${key} doesn't exist`);
      return isIndex
        ? state
        : unmet(`failed index check for key ${key}, current modify index is not ${index}`);
    case "check-session":
      if (item === null) return unmet(`failed to check session, key ${key} doesn't exist`);
      return holder === id && (id === null || session !== null)
        ? state
        : unmet(`failed session check for key ${key}`);
  }
}

/** A write that changes nothing keeps the index. */
function withItem(
  { item: before, index, mustWrite }: KeyState,
  item: ConsulValue | null,
  lock: Lock | null,
): KeyState {
  return { item, lock, index: isSame(before, item) && !mustWrite ? index : null };
}

function isSame(a: ConsulValue | null, b: ConsulValue | null): boolean {
  if (a === null || b === null) return a === b;
  return (
    a.flags === b.flags &&
    a.lockIndex === b.lockIndex &&
    a.session === b.session &&
    Buffer.compare(a.value, b.value) === 0
  );
}
