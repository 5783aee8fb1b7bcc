/** The warnings of the dialogs that can break a held lock. */
import type { JSX } from "preact";
import { parseLockKey, type WireBytes } from "../../epoxy-client/src/client.ts";
import { isLock } from "../../epoxy-client/src/history/is-lock.ts";
import type { KeyState } from "../../epoxy-client/src/history/replace.ts";
import { mayBeHeld } from "../../epoxy-client/src/kv/ttl.ts";
import { isConsulRecord } from "../../lib/input/consul-entries.ts";
import { binaryOf, fromBinary, labelOf } from "../core/bytes.ts";
import { plural } from "../core/format.ts";
import { KeyNames } from "./key-names.tsx";
import { Notice } from "./notice.tsx";

const EFFECTS = {
  write:
    "Writing it can break the lock, or make it report an owner and a fencing token that no holder has.",
  delete: "Deleting it can let another client acquire the lock while its holder is still working.",
  ttl: "Changing its TTL takes it from its holder, and it is then no longer released when that holder fails.",
};
const NAMED_LOCKS_MAX = 10;

type Props = {
  readonly name: WireBytes;
  readonly state: KeyState;
  readonly change: keyof typeof EFFECTS;
};

/** For one key. It covers the keys of locks that `epoxy rollback` refuses to replace. */
export function LockWarning({ name, state, change }: Props): JSX.Element | null {
  const isKnown = isLock({ ...state, key: name }) && !isConsulRecord(name);
  if (state.value === null || !(isKnown || mayBeHeld(state.lease))) return null;
  return (
    <Notice tone="warning">
      <strong>
        {isKnown ? "This key belongs to" : "This key's lease has a holder, so it may be"} the lock{" "}
        <span class="bytes">{labelOf(lockNameOf(name), 100)}</span>.
      </strong>{" "}
      {EFFECTS[change]}
    </Notice>
  );
}

/** The locks that a change of many keys may break. */
export class Locks {
  readonly #names = new Set<string>();

  get count(): number {
    return this.#names.size;
  }

  /** A holder's key and those of its waiters count as one lock. */
  add(key: WireBytes): void {
    this.#names.add(binaryOf(lockNameOf(key)));
  }

  first(): WireBytes[] {
    return [...this.#names].slice(0, NAMED_LOCKS_MAX).map(fromBinary);
  }
}

export function LocksWarning({ locks }: { readonly locks: Locks }): JSX.Element | null {
  if (locks.count === 0) return null;
  return (
    <Notice tone="warning">
      <strong>This may break {plural(locks.count, "lock")}.</strong> If one of these names is a
      lock, another client can acquire it while its holder is still working:
      <KeyNames count={locks.count} keys={locks.first()} />
    </Notice>
  );
}

function lockNameOf(key: WireBytes): WireBytes {
  return parseLockKey(key)?.name ?? key;
}
