import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { findDeleted, obstacles, restore } from "../../../epoxy-client/src/undelete.ts";
import { labelOf } from "../../core/bytes.ts";
import { plural } from "../../core/format.ts";
import { useSession } from "../../core/session.ts";
import { useAction } from "../../core/use-action.ts";
import { useCloseSignal } from "../../core/use-close-signal.ts";
import { Dialog } from "../../ui/dialog.tsx";
import { ErrorNotice } from "../../ui/notice.tsx";
import type { PrefixDialogProps } from "./prefix-dialog.ts";

export function UndeleteDialog({ prefix, onClose, onDone }: PrefixDialogProps): JSX.Element {
  const { client } = useSession();
  const signal = useCloseSignal();
  const [since, setSince] = useState("");
  const [progress, setProgress] = useState(0);
  const { isBusy, error, run } = useAction();
  const undelete = async (): Promise<void> => {
    const sinceMs = since === "" ? undefined : new Date(since).getTime();
    let [restored, skipped] = [0, 0];
    for await (const { keys, unnamed } of findDeleted(client, { name: prefix, isPrefix: true, read: "linearizable", sinceMs, signal })) {
      const left = await restore(client, keys, signal);
      restored += keys.length - left.length;
      skipped += left.length + unnamed;
      setProgress(restored);
    }
    onDone(
      `Restored ${plural(restored, "key")}.${skipped === 0 ? "" : ` Not restored: ${plural(skipped, "key")}. The list has the reasons.`}`,
    );
  };
  const submit = (
    <button type="submit" class="primary" disabled={isBusy}>
      Undelete
    </button>
  );
  const stop = (): void => onDone(`Stopped after at least ${plural(progress, "key")}. A request in flight may still restore more.`);
  return (
    <Dialog title="Undelete a prefix" onClose={onClose} onStop={isBusy && stop} onSubmit={() => run(undelete)} actions={submit}>
      <p>
        Restores the last values of the deleted keys with the prefix <span class="bytes">{labelOf(prefix)}</span>. No newer write is
        overwritten. A key stays deleted if it {obstacles.lease}, {obstacles.lock} or {obstacles.unknown}.
      </p>
      <p>Without a time, keys that were moved away or deleted long ago come back too.</p>
      <label class="field">
        Only keys deleted since (optional)
        <input type="datetime-local" step={1} value={since} onInput={(event) => setSince(event.currentTarget.value)} />
      </label>
      {isBusy && <p role="status">Restoring… {plural(progress, "key")}</p>}
      <ErrorNotice error={error} />
    </Dialog>
  );
}
