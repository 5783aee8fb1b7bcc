import type { JSX } from "preact";
import { parseLockKey, type WireBytes } from "../../epoxy-client/src/client.ts";
import { labelOf } from "../core/bytes.ts";
import { Notice } from "./notice.tsx";

/**
 * `ended`: the key lost its lease while the user edited it. `unknown`: the value is an earlier one.
 * `none`: the value is new.
 */
type Props = { readonly name: WireBytes; readonly earlierLease: "ended" | "unknown" | "none" };

const TEXTS = {
  ended:
    "The key had a lease, and no longer has one. This write makes it permanent: it will not expire.",
  unknown:
    "A lease is not restored. If this value had one, as a lock does, the key will no longer expire.",
};

/** For every write without a lease. A lock whose key never expires is held for ever. */
export function LeaseWarning({ name, earlierLease }: Props): JSX.Element | null {
  const part = parseLockKey(name);
  if (part !== null && part.kind !== "tail")
    return (
      <Notice tone="warning">
        This key belongs to the lock or semaphore{" "}
        <span class="bytes">{labelOf(part.name, 100)}</span>, and is written without a lease. It
        will not expire, and can block the waiters until you delete it.
      </Notice>
    );
  return earlierLease === "none" ? null : <Notice tone="warning">{TEXTS[earlierLease]}</Notice>;
}
