import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { consulLocksOf } from "../../../admin/bulk/move-pages.ts";
import { refuseSplitName } from "../../../admin/bulk/split-name.ts";
import type { WireBytes } from "../../../epoxy-client/src/client.ts";
import { mayBeHeld } from "../../../epoxy-client/src/kv/ttl.ts";
import { labelOf } from "../../core/bytes.ts";
import { formatCount, formatKeysDone, plural } from "../../core/format.ts";
import { hrefOf } from "../../core/router.ts";
import { type Session, useSession } from "../../core/session.ts";
import { useAction } from "../../core/use-action.ts";
import { useCloseSignal } from "../../core/use-close-signal.ts";
import { useLoad } from "../../core/use-load.ts";
import { Dialog } from "../../ui/dialog.tsx";
import { Locks, LocksWarning } from "../../ui/lock-warning.tsx";
import { ErrorNotice, Notice, type Tone } from "../../ui/notice.tsx";
import { useSplitName } from "../../ui/split-name.tsx";
import type { PrefixDialogProps } from "./prefix-dialog.ts";

type Survey = { readonly count: number; readonly locks: Locks };

const PROGRESS_EVERY_KEYS = 1_000;

export function DeleteDialog({ prefix, onClose, onDone }: PrefixDialogProps): JSX.Element {
  const session = useSession();
  const closed = useCloseSignal();
  const [counted, setCounted] = useState(0);
  const [deleted, setDeleted] = useState(0);
  const [typed, setTyped] = useState("");
  const { isBusy, isRetry, error, run } = useAction();
  const { allowsSplitName, errorNotice } = useSplitName(error);
  const { data: found, error: searchError } = useLoad(
    (signal) => survey(session, prefix, signal, setCounted),
    [],
  );
  const name = labelOf(prefix);
  const isConfirmed = (typed === name || typed === prefix) && (found?.count ?? 0) > 0;
  const finish = (text: string, tone: Tone): void =>
    onDone(
      <>
        {text} <a href={hrefOf("keys", { prefix, show: "deleted" })}>Review or undelete them</a>
      </>,
      tone,
    );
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
    finish(
      `${formatKeysDone("Deleted", total, isRetry)}.${kept}`,
      skipped === 0 ? "good" : "warning",
    );
  };
  const submit = { label: "Delete", isDanger: true, isDisabled: !isConfirmed || isBusy };
  const stop = (): void =>
    finish(
      `Stopped after at least ${plural(deleted, "key")}. A request in flight may still delete more.`,
      "warning",
    );
  return (
    <Dialog
      title="Delete a prefix"
      onClose={onClose}
      onStop={isBusy && stop}
      onSubmit={() => isConfirmed && run(remove)}
      submit={submit}
    >
      {searchError === null && (
        <Notice tone={found?.count ? "warning" : "neutral"}>
          {found === undefined ? (
            `Counting… ${plural(counted, "key")} so far`
          ) : (
            <strong>{plural(found.count, "key")}</strong>
          )}{" "}
          with the prefix <span class="bytes">{name}</span>
        </Notice>
      )}
      <ErrorNotice error={searchError} />
      {found !== undefined && <LocksWarning locks={found.locks} />}
      <p>
        The keys are deleted in every datacenter, including those in subfolders. The deletion is not
        atomic. They can be undeleted only for a while, so export them first to keep a copy.
      </p>
      <p>An undelete does not restore a key with a TTL or lease. An export keeps the TTLs.</p>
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
        <p role="status">
          Deleting… {`${formatCount(deleted)} of ${formatCount(found?.count ?? 0)}`}
        </p>
      )}
      {errorNotice}
    </Dialog>
  );
}

/** Counts the keys, and finds the locks among them without reading a value. */
async function survey(
  { client }: Session,
  prefix: WireBytes,
  signal: AbortSignal,
  onProgress: (count: number) => void,
): Promise<Survey> {
  const hasConsulLock = await consulLocksOf({ client, move: { isPrefix: true }, signal }, [prefix]);
  const locks = new Locks();
  let count = 0;
  const keys = client.listAll({ prefix, keysOnly: true, read: "linearizable", signal });
  for await (const { key, lease } of keys) {
    if (mayBeHeld(lease) || hasConsulLock(key)) locks.add(key);
    if (++count % PROGRESS_EVERY_KEYS === 0) onProgress(count);
  }
  return { count, locks };
}
