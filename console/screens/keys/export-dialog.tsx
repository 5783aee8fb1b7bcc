import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { exportPrefix } from "../../../epoxy-client/src/bulk/export.ts";
import { labelOf } from "../../core/bytes.ts";
import { saveFile } from "../../core/download.ts";
import { formatBytes, plural } from "../../core/format.ts";
import { useSession } from "../../core/session.ts";
import { useAction } from "../../core/use-action.ts";
import { useCloseSignal } from "../../core/use-close-signal.ts";
import { Dialog } from "../../ui/dialog.tsx";
import { ErrorNotice, Notice } from "../../ui/notice.tsx";
import type { PrefixDialogProps } from "./prefix-dialog.ts";

/** The browser holds the whole file until it is saved. */
const EXPORT_BYTES_MAX = 256 * 1024 * 1024;

export function ExportDialog({ prefix, onClose, onDone }: PrefixDialogProps): JSX.Element {
  const { client } = useSession();
  const signal = useCloseSignal();
  const [progress, setProgress] = useState("");
  const [warning, setWarning] = useState<string | null>(null);
  const { isBusy, error, run } = useAction();
  const download = async (): Promise<void> => {
    const parts: Blob[] = [];
    let bytes = 0;
    const onPage = (lines: string, keys: number): void => {
      const part = new Blob([lines]);
      parts.push(part);
      bytes += part.size;
      if (bytes > EXPORT_BYTES_MAX)
        throw new Error(
          `the export is larger than ${formatBytes(EXPORT_BYTES_MAX)}, so nothing was saved: use epoxy export`,
        );
      setProgress(`${plural(keys, "key")}, ${formatBytes(bytes)}`);
    };
    setWarning(null);
    const { keys, stale, warnings } = await exportPrefix(client, { prefix, signal, onPage });
    const name = `${["epoxy", ...(labelOf(prefix, 80).match(/\w+/g) ?? [])].join("-")}.jsonl`;
    saveFile(new Blob(parts, { type: "application/jsonl" }), name);
    const summary = [`Exported ${plural(keys, "key")} to ${name}.`, ...warnings].join(" ");
    // The screen shows a result as a success, so the dialog stays open for this warning.
    if (stale !== null) setWarning(`${stale} ${summary}`);
    else onDone(summary);
  };
  const submit = { label: "Download", isDisabled: isBusy };
  return (
    <Dialog title="Export keys" onClose={onClose} onSubmit={() => run(download)} submit={submit}>
      <p>
        Saves all keys{prefix !== "" && " with the prefix "}
        <span class="bytes">{labelOf(prefix)}</span> as JSON lines. It is not a snapshot: keys that
        are written meanwhile may be missing.
      </p>
      <p class="muted">
        The limit is {formatBytes(EXPORT_BYTES_MAX)}. For more, use <code>epoxy export</code>, which
        writes the same format.
      </p>
      {isBusy && <p role="status">Exporting… {progress}</p>}
      {warning !== null && <Notice tone="warning">{warning}</Notice>}
      <ErrorNotice error={error} />
    </Dialog>
  );
}
