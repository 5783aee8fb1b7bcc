import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { exportPrefix } from "../../../admin/bulk/export.ts";
import { labelOf } from "../../core/bytes.ts";
import { saveFile } from "../../core/download.ts";
import { formatBytes, plural } from "../../core/format.ts";
import { useSession } from "../../core/session.ts";
import { useAction } from "../../core/use-action.ts";
import { useCloseSignal } from "../../core/use-close-signal.ts";
import { Dialog } from "../../ui/dialog.tsx";
import { ErrorNotice } from "../../ui/notice.tsx";
import type { PrefixDialogProps } from "./prefix-dialog.ts";

/** The browser holds the whole file until it is saved. */
const EXPORT_BYTES_MAX = 256 * 1024 * 1024;

export function ExportDialog({ prefix, onClose, onDone }: PrefixDialogProps): JSX.Element {
  const { client } = useSession();
  const signal = useCloseSignal();
  const [progress, setProgress] = useState("");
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
      if (keys > 0) setProgress(`${plural(keys, "key")}, ${formatBytes(bytes)}`);
    };
    const { keys, warnings } = await exportPrefix(client, { prefix, signal, onPage });
    const name = `${["epoxy", ...(labelOf(prefix, 80).match(/\w+/g) ?? [])].join("-")}.jsonl`;
    saveFile(new Blob(parts, { type: "application/jsonl" }), name);
    onDone(
      [`Exported ${plural(keys, "key")} to ${name}.`, ...warnings].join(" "),
      warnings.length === 0 ? "good" : "warning",
    );
  };
  const submit = { label: "Download", isDisabled: isBusy };
  return (
    <Dialog title="Export keys" onClose={onClose} onSubmit={() => run(download)} submit={submit}>
      <p>
        Saves a snapshot of all keys{prefix !== "" && " with the prefix "}
        <span class="bytes">{labelOf(prefix)}</span> as JSON lines.
      </p>
      <p class="muted">
        The limit is {formatBytes(EXPORT_BYTES_MAX)}. For more, or without a quorum, use{" "}
        <code>epoxy export</code>, which writes the same format.
      </p>
      {isBusy && <p role="status">Exporting… {progress}</p>}
      <ErrorNotice error={error} />
    </Dialog>
  );
}
