/** One lease: its countdown, its keys, and the lock that it holds or waits for. */
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { parseLockKey, type WireBytes } from "../../../epoxy-client/src/client.ts";
import { binaryOf, labelOf } from "../../core/bytes.ts";
import { hrefOf } from "../../core/router.ts";
import { useSession } from "../../core/session.ts";
import { useLoad } from "../../core/use-load.ts";
import { Card, Empty, KeyLink, PageHeader } from "../../ui/layout.tsx";
import { ErrorNotice, Notice } from "../../ui/notice.tsx";
import { Countdown } from "./countdown.tsx";
import { LockCard } from "./lock-card.tsx";
import { type LeasePage, readLease } from "./read-lease.ts";
import { RevokeDialog } from "./revoke-dialog.tsx";

type Props = { readonly id: string; readonly cursor: string };

const POLL_MS = 2_000;
const PAGE_KEYS = 50;
const PARTS = {
  slot: "A slot of",
  queue: "A place in the queue of",
  tail: "The end of the queue of",
} as const;

export function LeaseView({ id, cursor }: Props): JSX.Element {
  const session = useSession();
  const { data: lease, error } = useLoad(
    (signal) => readLease(session, id, { limit: PAGE_KEYS, cursor }, signal),
    [id, cursor],
    POLL_MS,
  );
  const [state, setState] = useState<"shown" | "revoking" | "revoked">("shown");
  const isAlive = lease != null && state !== "revoked";
  const hasAllKeys = isAlive && cursor === "" && lease.cursor === null && lease.keys.length > 0;
  const mayRevoke =
    session.may("write") || (hasAllKeys && lease.keys.every((key) => session.may("write", key)));
  const lock = hasAllKeys ? lockNameOf(lease.keys) : null;
  // The lease no longer names its lock once it is revoked.
  const [revokedLock, setRevokedLock] = useState<WireBytes | null>(null);
  const revoke = (): void => {
    setRevokedLock(lock);
    setState("revoking");
  };
  const actions = (
    <>
      <a href={hrefOf("leases")}>All leases</a>
      {isAlive && mayRevoke && (
        <button type="button" class="danger" onClick={revoke}>
          Revoke
        </button>
      )}
    </>
  );
  return (
    <>
      <PageHeader title="Lease" actions={actions}>
        <span class="bytes">{labelOf(id, 64)}</span>
      </PageHeader>
      <ErrorNotice error={error} />
      {lease === undefined && error === null && <Empty>Loading…</Empty>}
      {state === "revoked" && (
        <Notice tone="good">
          The lease was revoked, and its keys were deleted.{" "}
          {revokedLock !== null && (
            <a href={hrefOf("leases", { lock: revokedLock })}>
              See who holds <span class="bytes">{labelOf(revokedLock, 100)}</span>
            </a>
          )}
        </Notice>
      )}
      {state !== "revoked" && lease === null && (
        <Notice tone="neutral">This lease has expired, was revoked, or was never granted.</Notice>
      )}
      {isAlive && (
        <Card title="Time left">
          <Countdown ttlMs={lease.ttlMs} leftMs={lease.leftMs} receivedMs={lease.receivedMs} />
          <p class="muted">
            Each renewal restarts the countdown. When the lease expires, its keys are deleted.
          </p>
        </Card>
      )}
      {lock !== null && <LockCard name={lock} />}
      {isAlive && <Keys id={id} cursor={cursor} lease={lease} />}
      {state === "revoking" && (
        <RevokeDialog
          id={id}
          onRevoked={() => setState("revoked")}
          onClose={() => setState("shown")}
        />
      )}
    </>
  );
}

/**
 * Each acquisition has its own lease (spec/LEASES.md step 18). A plain lock is just a key with a
 * lease, so a lone key may be one.
 */
function lockNameOf(keys: readonly WireBytes[]): WireBytes | null {
  const [part] = keys.flatMap((key) => parseLockKey(key) ?? []);
  return part?.name ?? (keys.length === 1 ? (keys[0] ?? null) : null);
}

function Keys({ id, cursor, lease }: Props & { readonly lease: LeasePage }): JSX.Element {
  const pages = (
    <>
      {cursor !== "" && <a href={hrefOf("leases", { lease: id })}>First page</a>}
      {lease.cursor !== null && (
        <a href={hrefOf("leases", { lease: id, cursor: lease.cursor })}>Next page</a>
      )}
    </>
  );
  return (
    <Card title="Keys" actions={pages}>
      {lease.keys.length === 0 && (
        <Empty>
          {cursor === "" ? "No key is attached to this lease." : "There are no more keys."}
        </Empty>
      )}
      {lease.keys.length > 0 && (
        <ul class="lease-keys">
          {lease.keys.map((key) => {
            const part = parseLockKey(key);
            return (
              <li key={binaryOf(key)}>
                <KeyLink name={key} />
                {part !== null && (
                  <span class="muted">
                    {PARTS[part.kind]}{" "}
                    <a href={hrefOf("leases", { lock: part.name })}>{labelOf(part.name, 60)}</a>
                  </span>
                )}
              </li>
            );
          })}
        </ul>
      )}
    </Card>
  );
}
