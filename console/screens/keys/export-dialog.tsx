import type { JSX } from "preact";
import { useState } from "preact/hooks";
import type { ListResponse } from "../../../epoxy-client/src/client.ts";
import { createCopyFilter } from "../../../input/consul-entries.ts";
import { exportLines } from "../../../input/json-lines.ts";
import { fixedLimits } from "../../../protocol/limits.ts";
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
    const copies = createCopyFilter();
    let [keys, bytes] = [0, 0];
    for (let cursor: string | null | undefined; cursor !== null; ) {
      const page: ListResponse = await client.list({ prefix, cursor, limit: fixedLimits.listEntriesMax, signal });
      const entries = page.entries.flatMap((entry) => copies.copyOf(entry) ?? []);
      const part = new Blob([exportLines(entries)]);
      parts.push(part);
      keys += entries.length;
      bytes += part.size;
      cursor = page.cursor;
      if (bytes > EXPORT_BYTES_MAX)
        throw new Error(`the export is larger than ${formatBytes(EXPORT_BYTES_MAX)}, so nothing was saved: use epoxy export`);
      setProgress(`${plural(keys, "key")}, ${formatBytes(bytes)}`);
    }
    const name = `${["epoxy", ...(labelOf(prefix, 80).match(/\w+/g) ?? [])].join("-")}.jsonl`;
    saveFile(new Blob(parts, { type: "application/jsonl" }), name);
    onDone([`Exported ${plural(keys, "key")} to ${name}.`, ...copies.warnings()].join(" "));
  };
  const submit = (
    <button type="submit" class="primary" disabled={isBusy}>
      Download
    </button>
  );
  return (
    <Dialog title="Export keys" onClose={onClose} onSubmit={() => run(download)} actions={submit}>
      <p>
        Saves all keys{prefix !== "" && " with the prefix "}
        <span class="bytes">{labelOf(prefix)}</span> as JSON lines, as this datacenter has them. It is not a snapshot: keys that are written
        meanwhile may be missing.
      </p>
      <p class="muted">
        The limit is {formatBytes(EXPORT_BYTES_MAX)}. For more, use <code>epoxy export</code>, which writes the same format.
      </p>
      {isBusy && <p role="status">Exporting… {progress}</p>}
      <ErrorNotice error={error} />
    </Dialog>
  );
}
