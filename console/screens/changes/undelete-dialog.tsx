import type { JSX } from "preact";
import { fromWire, toShortWire } from "../../../epoxy-client/src/core/bytes.ts";
import {
  flagsOf,
  withHeader,
  withoutHeader,
} from "../../../epoxy-client/src/history/consul-header.ts";
import { labelOf } from "../../core/bytes.ts";
import { useSession } from "../../core/session.ts";
import { useAction } from "../../core/use-action.ts";
import { useIdempotencyKey } from "../../core/use-idempotency-key.ts";
import { Dialog } from "../../ui/dialog.tsx";
import { LeaseWarning } from "../../ui/lease-warning.tsx";
import { ErrorNotice } from "../../ui/notice.tsx";
import { ChangePreview } from "./change-table.tsx";
import type { ChangeRow } from "./feed.ts";

type Props = { readonly row: ChangeRow; onClose(): void; onDone(): void };

export function UndeleteKeyDialog({
  row: { key, version, previous, deleted },
  onClose,
  onDone,
}: Props): JSX.Element {
  const { client } = useSession();
  const { isBusy, error, run } = useAction();
  const withIdempotencyKey = useIdempotencyKey();
  const restore = async (): Promise<void> => {
    const newValue =
      deleted === null
        ? null
        : toShortWire(fromWire(withHeader(withoutHeader(deleted), flagsOf(deleted), null)));
    // The version of the tombstone, and not only absence: the key may have been written and deleted
    // again.
    const command = { kind: "checkAndSet", key, expectVersion: version, newValue } as const;
    const { results } = await withIdempotencyKey([key, version], (idempotencyKey) =>
      client.propose([command], { idempotencyKey }),
    );
    const [result] = results;
    if (
      result?.ok === false &&
      result.error === "expectedValueDoesNotMatch" &&
      result.version === 0
    )
      throw new Error(
        "the key's tombstone was purged, so later changes cannot be ruled out and nothing was written: see the key's history",
      );
    if (result?.ok !== true)
      throw new Error(
        "the key has changed since this delete, so nothing was written: open it to see its state",
      );
    onDone();
  };
  const submit = { label: "Undelete", isDisabled: isBusy };
  return (
    <Dialog title="Undelete a key" onClose={onClose} onSubmit={() => run(restore)} submit={submit}>
      <p>
        Writes the deleted value to <span class="bytes">{labelOf(key)}</span>, if the key is still
        absent at version {version}.
      </p>
      <pre>
        <ChangePreview value={previous} />
      </pre>
      {previous?.consul?.session != null && (
        <p>Consul's flags are restored, but the lock is not.</p>
      )}
      <LeaseWarning name={key} earlierLease="unknown" />
      <ErrorNotice error={error} />
    </Dialog>
  );
}
