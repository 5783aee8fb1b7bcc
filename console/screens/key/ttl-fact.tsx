import type { JSX } from "preact";
import { useState } from "preact/hooks";
import type { WireBytes } from "../../../epoxy-client/src/core/bytes.ts";
import { useSession } from "../../core/session.ts";
import { useLoad } from "../../core/use-load.ts";
import { Countdown } from "../leases/countdown.tsx";
import { readLease } from "../leases/read-lease.ts";
import { TtlDialog } from "./ttl-dialog.tsx";
import type { KeyState } from "./use-key.ts";

const POLL_MS = 2_000;

/**
 * The time until a key expires, and the button that changes it. For a list of the class `facts`.
 */
export function TtlFact({
  name,
  state,
}: {
  readonly name: WireBytes;
  readonly state: KeyState;
}): JSX.Element | null {
  const mayWrite = useSession().may("write", name);
  const [isOpen, setOpen] = useState(false);
  const { value, lease } = state;
  if (value === null) return null;
  return (
    <div>
      <dt>TTL</dt>
      <dd class="ttl">
        {lease === undefined ? "None" : <TimeLeft id={lease} />}
        {mayWrite && (
          <button type="button" onClick={() => setOpen(true)}>
            Set TTL
          </button>
        )}
        {isOpen && (
          <TtlDialog name={name} state={{ ...state, value }} onClose={() => setOpen(false)} />
        )}
      </dd>
    </div>
  );
}

function TimeLeft({ id }: { readonly id: string }): JSX.Element {
  const session = useSession();
  const { data: lease, error } = useLoad(
    (signal) => readLease(session, id, { limit: 1 }, signal),
    [id],
    POLL_MS,
  );
  // A token may read a lease only if it may read all of its keys.
  if (lease === undefined)
    return <span class="muted">{error === null ? "Loading…" : "Unknown"}</span>;
  return lease === null ? (
    <span>Expiring</span>
  ) : (
    <Countdown ttlMs={lease.ttlMs} leftMs={lease.leftMs} receivedMs={lease.receivedMs} />
  );
}
