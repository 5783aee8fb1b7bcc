import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { refuseSplitName } from "../../../epoxy-client/src/bulk/split-name.ts";
import { labelOf } from "../../core/bytes.ts";
import { formatCount, plural } from "../../core/format.ts";
import { useSession } from "../../core/session.ts";
import { useAction } from "../../core/use-action.ts";
import { useCloseSignal } from "../../core/use-close-signal.ts";
import { useLoad } from "../../core/use-load.ts";
import { Dialog } from "../../ui/dialog.tsx";
import { ErrorNotice, Notice } from "../../ui/notice.tsx";
import { useSplitName } from "../../ui/split-name.tsx";
import type { PrefixDialogProps } from "./prefix-dialog.ts";

type CountPage = { readonly count: number; readonly cursor: string | null };

export function DeleteDialog({ prefix, onClose, onDone }: PrefixDialogProps): JSX.Element {
  const session = useSession();
  const closed = useCloseSignal();
  const [counted, setCounted] = useState(0);
  const [deleted, setDeleted] = useState(0);
  const [typed, setTyped] = useState("");
  const { isBusy, error, run } = useAction();
  const { allowsSplitName, errorNotice } = useSplitName(error);
  // Not `client.count`, which reports no progress.
  const count = useLoad(async (signal) => {
    let total = 0;
    for (let cursor: string | null = ""; cursor !== null; ) {
      const page: CountPage = await session.get(
        "/v1/kv",
        { prefix, cursor, countOnly: "true", read: "linearizable" },
        signal,
      );
      total += page.count;
      cursor = page.cursor;
      setCounted(total);
    }
    return total;
  }, []);
  const name = labelOf(prefix);
  const isConfirmed = (typed === name || typed === prefix) && (count.data ?? 0) > 0;
  const remove = async (): Promise<void> => {
    setDeleted(0);
    if (!allowsSplitName) await refuseSplitName(session.client, prefix, closed);
    let skipped = 0;
    const total = await session.client.deletePrefix(prefix, {
      signal: closed,
      progress: setDeleted,
      onSkipped: (more) => (skipped += more),
    });
    const kept =
      skipped === 0 ? "" : ` Kept ${plural(skipped, "key")} that other clients wrote meanwhile.`;
    onDone(`Deleted ${plural(total, "key")}.${kept}`);
  };
  const submit = { label: "Delete", isDanger: true, isDisabled: !isConfirmed || isBusy };
  const stop = (): void =>
    onDone(
      `Stopped after at least ${plural(deleted, "key")}. A request in flight may still delete more.`,
    );
  return (
    <Dialog
      title="Delete a prefix"
      onClose={onClose}
      onStop={isBusy && stop}
      onSubmit={() => isConfirmed && run(remove)}
      submit={submit}
    >
      {count.error === null && (
        <Notice tone={count.data ? "warning" : "neutral"}>
          {count.data === undefined ? (
            `Counting… ${plural(counted, "key")} so far`
          ) : (
            <strong>{plural(count.data, "key")}</strong>
          )}{" "}
          with the prefix <span class="bytes">{name}</span>
        </Notice>
      )}
      <ErrorNotice error={count.error} />
      <p>
        All of them are deleted in every datacenter, including those in subfolders. The deletion is
        not atomic. They can be undeleted only for a while, so export them first to keep a copy.
      </p>
      <p>
        Neither an undelete nor an import restores a key with a TTL or lease, and an export from the
        console does not record its TTL. A backup does.
      </p>
      <label class="field">
        Type the prefix to confirm
        <input
          class="bytes"
          autocomplete="off"
          autocapitalize="off"
          value={typed}
          onInput={(e) => setTyped(e.currentTarget.value)}
        />
      </label>
      {isBusy && (
        <p role="status">Deleting… {`${formatCount(deleted)} of ${formatCount(counted)}`}</p>
      )}
      {errorNotice}
    </Dialog>
  );
}
