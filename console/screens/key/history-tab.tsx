import type { JSX } from "preact";
import { useState } from "preact/hooks";
import type { WireBytes } from "../../../epoxy-client/src/core/bytes.ts";
import { withoutHeader } from "../../../epoxy-client/src/history/consul-header.ts";
import {
  type HistoryEntry,
  historyEntries,
  readHistoryPage,
} from "../../../epoxy-client/src/history/history.ts";
import { consulValueOf, isConsulRecord } from "../../../lib/input/consul-entries.ts";
import type { ConsulValue } from "../../../lib/input/consul-value.ts";
import { formatBytes, formatDateTime, formatHour } from "../../core/format.ts";
import { useSession } from "../../core/session.ts";
import { useAction } from "../../core/use-action.ts";
import { ConsulNote } from "../../ui/consul.tsx";
import { Dialog } from "../../ui/dialog.tsx";
import { Card, Empty } from "../../ui/layout.tsx";
import { Badge, ErrorNotice } from "../../ui/notice.tsx";
import { useHistory } from "./use-history.ts";
import type { KeyState, LiveKey } from "./use-key.ts";
import { formatsOf, Preview, ValueView } from "./value-view.tsx";
import { WriteDialog } from "./write-dialog.tsx";

type Purpose = "View" | "Restore";
type Opened = {
  readonly purpose: Purpose;
  readonly version: number;
  readonly stored: WireBytes;
  readonly value: WireBytes;
  readonly consul: ConsulValue | null;
};

export function HistoryTab({
  live,
  state,
}: {
  readonly live: LiveKey;
  readonly state: KeyState;
}): JSX.Element {
  const { client, may, datacenter } = useSession();
  const { found, error, isSearching, searchOlder } = useHistory(live.key, state.version);
  const [opened, setOpened] = useState<Opened | null>(null);
  const opening = useAction();
  const open = ({ cursor, version }: HistoryEntry, purpose: Purpose): void =>
    opening.run(async () => {
      const value = historyEntries(
        await readHistoryPage(client, live.key, { cursor, version, read: "local" }),
      )[0]?.value;
      if (value == null)
        throw new Error(`this datacenter no longer keeps version ${version} of the key`);
      setOpened({
        purpose,
        version,
        stored: value,
        value: withoutHeader(value),
        consul: consulValueOf(value),
      });
    });
  const close = (): void => setOpened(null);
  const isRecord = isConsulRecord(live.key);
  const rows = found === undefined ? [] : historyEntries(found);
  return (
    <Card title="History">
      <ErrorNotice error={opening.error ?? error} />
      {found === undefined && error === null && <Empty>Searching…</Empty>}
      {rows.length > 0 && (
        <Versions
          rows={rows}
          current={state.version}
          mayRestore={may("write", live.key) && !isRecord}
          onOpen={open}
        />
      )}
      {isRecord && (
        <p class="muted">
          This key is a record of the Consul gateway, so its versions cannot be restored.
        </p>
      )}
      {found?.cursor === null && (
        <p class="muted">{endOf(rows, datacenter ?? "this datacenter")}</p>
      )}
      {found?.reachMs !== undefined && (
        <p class="muted">The change stream reaches back to {formatDateTime(found.reachMs)}.</p>
      )}
      {found !== undefined && found.cursor !== null && (
        <div class="actions">
          <button type="button" onClick={searchOlder}>
            {isSearching ? "Searching…" : "Search older changes"}
          </button>
          <span class="muted">
            {rows.length === 0
              ? "The changes searched so far have no version of this key."
              : "Older versions may still be kept."}
          </span>
        </div>
      )}
      {opened?.purpose === "View" && (
        <Dialog title={`Version ${opened.version}`} closeLabel="Close" isWide onClose={close}>
          <ConsulNote header={opened.consul} />
          <ValueView value={opened.value} format={formatsOf(opened.value)[0] ?? "hex"} />
        </Dialog>
      )}
      {opened?.purpose === "Restore" && (
        <WriteDialog
          live={live}
          base={state}
          value={opened.value}
          past={opened.stored}
          valueLabel={`Restored from version ${opened.version}`}
          verb="Restore"
          onClose={close}
          onWritten={close}
        />
      )}
    </Card>
  );
}

function endOf(rows: readonly HistoryEntry[], datacenter: string): string {
  const oldest = rows.at(-1)?.version;
  if (oldest === 1) return "The history is complete: version 1 is the key's first.";
  const end =
    oldest === undefined
      ? "No version of this key is"
      : `The kept history ends at version ${oldest}. Nothing older is`;
  return `${end} in the change stream of ${datacenter}, which has only the newest changes since it joined.`;
}

type VersionsProps = {
  readonly rows: readonly HistoryEntry[];
  readonly current: number;
  readonly mayRestore: boolean;
  onOpen(row: HistoryEntry, purpose: Purpose): void;
};

function Versions({ rows, current, mayRestore, onOpen }: VersionsProps): JSX.Element {
  const button = (row: HistoryEntry, purpose: Purpose) => (
    <button
      type="button"
      class="small"
      aria-label={`${purpose} version ${row.version}`}
      onClick={() => onOpen(row, purpose)}
    >
      {purpose}
    </button>
  );
  const unknown = <span class="muted">Unknown</span>;
  return (
    <table class="stacked key-versions">
      <thead>
        <tr>
          <th>Version</th>
          <th>Value</th>
          <th class="number">Size</th>
          <th>Origin</th>
          <th>Time</th>
          <th>
            <span class="visually-hidden">Actions</span>
          </th>
        </tr>
      </thead>
      <tbody>
        {rows.map((row) => (
          <tr key={`${row.cursor} ${row.version}`}>
            <th scope="row" data-label="Version">
              {row.version} {row.version === current && <Badge tone="good">Current</Badge>}
            </th>
            <td class="wraps">
              {row.value === null ? <Badge tone="bad">Deleted</Badge> : <Preview {...row} />}
            </td>
            <td class="number" data-label="Size">
              {row.valueBytes === null ? "–" : formatBytes(row.valueBytes)}
            </td>
            <td data-label="Origin">{row.origin ?? unknown}</td>
            <td data-label="Time">
              {row.atMs === null
                ? unknown
                : (row.isHourOnly ? formatHour : formatDateTime)(row.atMs)}
            </td>
            <td>
              {row.value !== null && button(row, "View")}{" "}
              {row.value !== null &&
                mayRestore &&
                row.version !== current &&
                button(row, "Restore")}
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}
