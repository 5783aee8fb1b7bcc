import type { JSX } from "preact";
import { binaryOf, labelOf } from "../../core/bytes.ts";
import { plural } from "../../core/format.ts";
import { useSession } from "../../core/session.ts";
import { useAction } from "../../core/use-action.ts";
import { useLoad } from "../../core/use-load.ts";
import { Dialog } from "../../ui/dialog.tsx";
import { Empty } from "../../ui/layout.tsx";
import { ErrorNotice, Notice } from "../../ui/notice.tsx";
import { type LeasePage, readLease } from "./read-lease.ts";

type Props = { readonly id: string; onRevoked(): void; onClose(): void };

const KEYS_MAX = 1_000;

/** Reads the lease's keys again, and revokes it only after they were shown. */
export function RevokeDialog({ id, onRevoked, onClose }: Props): JSX.Element {
  const session = useSession();
  const { data: lease, error } = useLoad(
    (signal) => readLease(session, id, { limit: KEYS_MAX }, signal),
    [id],
  );
  const action = useAction();
  const submit = (): void => action.run(() => session.client.revokeLease(id).then(onRevoked));
  const button = {
    label: "Revoke the lease",
    isDanger: true,
    isDisabled: lease == null || action.isBusy,
  };
  return (
    <Dialog title="Revoke this lease" onClose={onClose} onSubmit={submit} submit={button}>
      <p class="bytes muted">{id}</p>
      {lease === undefined && error === null && <Empty>Loading its keys…</Empty>}
      {lease === null && (
        <Notice tone="neutral">The lease has expired or was revoked already.</Notice>
      )}
      {lease != null && <Consequences lease={lease} />}
      <ErrorNotice error={action.error ?? error} />
    </Dialog>
  );
}

function Consequences({ lease: { keys, cursor } }: { readonly lease: LeasePage }): JSX.Element {
  if (keys.length === 0)
    return <p>No key is attached to it now. Its holder can no longer renew it or attach keys.</p>;
  return (
    <>
      <p>
        This deletes {cursor === null ? "" : "more than "}
        <strong>{plural(keys.length, "key")}</strong>, and any that its holder attaches meanwhile:
      </p>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: keyboard users must scroll it */}
      <ul class="revoked-keys" aria-label="Keys that will be deleted" tabIndex={0}>
        {keys.map((key) => (
          <li key={binaryOf(key)} class="bytes">
            {labelOf(key)}
          </li>
        ))}
      </ul>
      <Notice tone="warning">
        If a key is a lock, another client can acquire it at once, while its holder may still be
        working. Only the fencing token protects against that.
      </Notice>
    </>
  );
}
