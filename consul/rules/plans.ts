/**
 * What a Consul transaction, or the release of an ended session's lock, writes to Epoxy
 * (spec/CONSUL.md steps 3, 4 and 12).
 */
import { type ConsulValue, encodeConsulValue } from "../../lib/input/consul-value.ts";
import { keyIndex } from "./indexes.ts";
import { itemOf, LOCKS, lockOf, SESSIONS, type Stored, sessionOf } from "./records.ts";
import { applyVerb, type Failure, type KeyState, type Operation } from "./verbs.ts";

/** Clients ask for a lock-delay of 1 ms to mean none, since 0 selects the default. */
const NO_DELAY_MS = 1;

export type View = (key: string) => Stored;
export type Write = {
  readonly key: string;
  /** null deletes the key. */
  readonly value: Uint8Array | string | null;
  readonly lease?: string | undefined;
  /**
   * The plan does not depend on this key's state, so concurrent writers need not abort each other.
   */
  readonly isBlind?: boolean;
};
/**
 * The keys that other clients have changed during a request, and those of them that are busy
 * (steps 3b and 3c).
 */
export type Contention = {
  readonly changed: ReadonlySet<string>;
  readonly busy: ReadonlySet<string>;
};
export type Plan = {
  readonly writes: readonly Write[];
  /** The writes depend only on the existence and the lock records of these keys (step 3c). */
  readonly busy?: ReadonlySet<string>;
};
export type TransactionPlan = Plan & {
  readonly errors: readonly (Failure & { readonly OpIndex: number })[];
  /** The state of each operation's key after that operation. Empty if there are errors. */
  readonly results: readonly (KeyState & { readonly operation: Operation })[];
};

/** The keys that `planTransaction` reads. */
export function keysToRead(operations: readonly Pick<Operation, "key" | "session">[]): string[] {
  return [
    ...new Set(
      operations.flatMap(({ key, session }) => [
        key,
        LOCKS + key,
        ...(session === null ? [] : [SESSIONS + session]),
      ]),
    ),
  ];
}

/** Applies all operations or none. */
export function planTransaction(
  view: View,
  tokenBase: number,
  operations: readonly Operation[],
  { changed, busy }: Contention,
): TransactionPlan {
  const before = new Map(
    [...new Set(operations.map(({ key }) => key))].map((key) => [
      key,
      stateOf(view, tokenBase, key, busy.has(key)),
    ]),
  );
  const after = new Map(before);
  const errors: TransactionPlan["errors"][number][] = [];
  const results: TransactionPlan["results"][number][] = [];
  for (const [OpIndex, operation] of operations.entries()) {
    const { key, session } = operation;
    const next = applyVerb(
      operation,
      after.get(key) as KeyState,
      session === null ? null : sessionOf(view(SESSIONS + session)),
    );
    if ("kind" in next) errors.push({ ...next, OpIndex });
    else {
      after.set(key, next);
      results.push({ ...next, operation });
    }
  }
  if (errors.length > 0) return { writes: [], errors, results: [], busy };
  const writes: Write[] = [];
  for (const [key, { item, index, lock }] of after) {
    const old = before.get(key) as KeyState;
    const verbs = operations
      .flatMap((operation) => (operation.key === key ? operation.verb : []))
      .join();
    // A first attempt is checked, since a native client may be attaching a lease.
    const isBlind =
      ((verbs === "set" && changed.has(key)) || verbs === "delete") &&
      old.lock === null &&
      view(key).lease === undefined;
    // A plain write keeps a native lease, as it keeps a lock.
    const lease =
      item?.session != null && item.session === old.item?.session ? view(key).lease : undefined;
    const value =
      item && encodeConsulValue(lease === undefined ? item : { ...item, session: null });
    if (index === null) writes.push({ key, value, lease, isBlind });
    if (lock !== old.lock) writes.push({ key: LOCKS + key, value: lock && JSON.stringify(lock) });
  }
  return { writes, errors, results, busy };
}

/**
 * The results of a plan, given the keys as its transaction found them. They differ from the planned
 * ones only for busy keys.
 */
export function resultsAt(
  view: View,
  tokenBase: number,
  { results, busy }: TransactionPlan,
): TransactionPlan["results"] {
  return results.map((result) => {
    const { operation, index } = result;
    return index !== null && busy?.has(operation.key)
      ? { ...stateOf(view, tokenBase, operation.key, true), operation }
      : result;
  });
}

/**
 * The lock record names the holder, because a native client may have overwritten or copied the
 * header (step 4).
 */
function stateOf(view: View, tokenBase: number, key: string, isBusy: boolean): KeyState {
  const stored = view(key);
  const item = itemOf(stored);
  const lock = lockOf(view(LOCKS + key));
  const held: ConsulValue | null =
    item === null || stored.lease !== undefined
      ? item
      : { ...item, session: lock?.session ?? null };
  return {
    item: held,
    lock,
    index: keyIndex(tokenBase, stored.version),
    mustWrite: isBusy || item?.session !== held?.session,
  };
}

/**
 * Releases or deletes the key if this session holds it and has ended. The lock-delay gets its lease
 * afterwards (step 13).
 */
export function planRelease(view: View, key: string, session: string): Plan {
  const item = itemOf(view(key));
  const lock = lockOf(view(LOCKS + key));
  if (lock?.session !== session || view(SESSIONS + session).value !== null) return { writes: [] };
  const writes: Write[] = [
    {
      key: LOCKS + key,
      value: lock.delayMs > NO_DELAY_MS ? JSON.stringify({ ...lock, session: null }) : null,
    },
  ];
  if (item?.session === session)
    writes.push({
      key,
      value: lock.behavior === "delete" ? null : encodeConsulValue({ ...item, session: null }),
    });
  return { writes };
}
