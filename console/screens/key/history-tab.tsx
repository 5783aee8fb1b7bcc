import type { JSX } from "preact";
import { useState } from "preact/hooks";
import type { WireBytes } from "../../../epoxy-client/src/bytes.ts";
import { consulValueOf, isConsulRecord } from "../../../input/consul-entries.ts";
import type { ConsulValue } from "../../../input/consul-value.ts";
import type { HistoryPage, PastVersion } from "../../../server/console/key-history.ts";
import { withoutHeader } from "../../core/consul.ts";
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

type Row = Omit<PastVersion, "instance" | "previous">;
type Purpose = "View" | "Restore";
type Opened = { readonly purpose: Purpose; readonly version: number; readonly value: WireBytes; readonly consul: ConsulValue | null };

export function HistoryTab({ live, state }: { readonly live: LiveKey; readonly state: KeyState }): JSX.Element {
  const { get, may, datacenter } = useSession();
  const { found, error, isSearching, searchOlder } = useHistory(live.key, state.version);
  const [opened, setOpened] = useState<Opened | null>(null);
  const opening = useAction();
  const open = ({ position, version }: Row, purpose: Purpose): void =>
    opening.run(async () => {
      const query = { key: live.key, position: String(position), version: String(version) };
      const { value } = await get<{ value: WireBytes }>("/console/key/value", query);
      setOpened({ purpose, version, value: withoutHeader(value), consul: consulValueOf(value) });
    });
  const close = (): void => setOpened(null);
  const isRecord = isConsulRecord(live.key);
  const rows = found === undefined ? [] : rowsOf(found);
  return (
    <Card title="History">
      <ErrorNotice error={opening.error ?? error} />
      {found === undefined && error === null && <Empty>Searching…</Empty>}
      {rows.length > 0 && <Versions rows={rows} current={state.version} mayRestore={may("write", live.key) && !isRecord} onOpen={open} />}
      {isRecord && <p class="muted">This key is a record of the Consul gateway, so its versions cannot be restored.</p>}
      {found?.cursor === null && <p class="muted">{endOf(rows, datacenter ?? "this datacenter")}</p>}
      {found !== undefined && found.cursor !== null && (
        <div class="actions">
          <button type="button" onClick={searchOlder}>
            {isSearching ? "Searching…" : "Search older changes"}
          </button>
          <span class="muted">
            {rows.length === 0 ? "The changes searched so far have no version of this key." : "Older versions may still be kept."}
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
          flags={opened.consul?.flags ?? 0n}
          valueLabel={`Restored from version ${opened.version}`}
          verb="Restore"
          onClose={close}
          onWritten={close}
        />
      )}
    </Card>
  );
}

/** The oldest change may have the value that it replaced, even if the change that wrote that value is gone. */
function rowsOf({ versions }: HistoryPage): readonly Row[] {
  const oldest = versions.at(-1);
  if (oldest?.previous == null || oldest.previous.value === null) return versions;
  return [...versions, { ...oldest.previous, position: oldest.position, origin: null, atMs: null, isHourOnly: false }];
}

function endOf(rows: readonly Row[], datacenter: string): string {
  const oldest = rows.at(-1)?.version;
  if (oldest === 1) return "The history is complete: version 1 is the key's first.";
  const end = oldest === undefined ? "No version of this key is" : `The kept history ends at version ${oldest}. Nothing older is`;
  return `${end} in the change stream of ${datacenter}, which has only the newest changes since it joined.`;
}

type VersionsProps = {
  readonly rows: readonly Row[];
  readonly current: number;
  readonly mayRestore: boolean;
  onOpen(row: Row, purpose: Purpose): void;
};

function Versions({ rows, current, mayRestore, onOpen }: VersionsProps): JSX.Element {
  const button = (row: Row, purpose: Purpose) => (
    <button type="button" class="small" aria-label={`${purpose} version ${row.version}`} onClick={() => onOpen(row, purpose)}>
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
          <tr key={`${row.position} ${row.version}`}>
            <th scope="row" data-label="Version">
              {row.version} {row.version === current && <Badge tone="good">Current</Badge>}
            </th>
            <td class="wraps">{row.value === null ? <Badge tone="bad">Deleted</Badge> : <Preview {...row} />}</td>
            <td class="number" data-label="Size">
              {row.valueBytes === null ? "–" : formatBytes(row.valueBytes)}
            </td>
            <td data-label="Origin">{row.origin ?? unknown}</td>
            <td data-label="Time">{row.atMs === null ? unknown : (row.isHourOnly ? formatHour : formatDateTime)(row.atMs)}</td>
            <td>
              {row.value !== null && button(row, "View")}{" "}
              {row.value !== null && mayRestore && row.version !== current && button(row, "Restore")}
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  );
}
