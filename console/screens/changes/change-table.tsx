import type { JSX } from "preact";
import { useMemo } from "preact/hooks";
import { labelOf } from "../../core/bytes.ts";
import { formatTime, formatZone } from "../../core/format.ts";
import { useSession } from "../../core/session.ts";
import { ConsulNote } from "../../ui/consul.tsx";
import { KeyLink } from "../../ui/layout.tsx";
import { Badge } from "../../ui/notice.tsx";
import type { ChangeRow, Row, ValueStart } from "./feed.ts";

type Undeleting = { onUndelete(row: ChangeRow): void };

export function ChangeTable({
  rows,
  onUndelete,
}: Undeleting & { readonly rows: readonly Row[] }): JSX.Element {
  return (
    <table class="stacked change-table" aria-label="Changes">
      <thead>
        <tr>
          <th>Received</th>
          <th>Change</th>
          <th>Key</th>
          <th class="number">Version</th>
          <th>Previous value</th>
          <th>New value</th>
        </tr>
      </thead>
      <tbody>
        {rows.map((row) => (
          <TableRow key={row.number} row={row} onUndelete={onUndelete} />
        ))}
      </tbody>
    </table>
  );
}

/** A row never changes, so it is rendered once. */
function TableRow({ row, onUndelete }: Undeleting & { readonly row: Row }): JSX.Element {
  return useMemo(
    () => (
      <tr>
        <td class="muted">{`${formatTime(row.atMs)} ${formatZone(row.atMs)}`}</td>
        <td>
          <Badge tone={row.kind === "gap" ? "warning" : row.kind === "put" ? "neutral" : "bad"}>
            {row.kind}
          </Badge>
        </td>
        {row.kind === "gap" ? (
          <td colSpan={4}>
            Changes may be missing here, because the stream could not continue where it was
            interrupted.
          </td>
        ) : (
          <ChangeCells row={row} onUndelete={onUndelete} />
        )}
      </tr>
    ),
    [row, onUndelete],
  );
}

function ChangeCells({ row, onUndelete }: Undeleting & { readonly row: ChangeRow }): JSX.Element {
  const { may } = useSession();
  return (
    <>
      <td>
        <KeyLink name={row.key} />
      </td>
      <td class="number" data-label="Version">
        {row.version}
      </td>
      <td data-label="Previous value">
        <ChangePreview value={row.previous} />
      </td>
      <td data-label="New value">
        <ChangePreview value={row.value} />
        {row.deleted !== null && may("write", row.key) && (
          <button
            type="button"
            class="small"
            aria-label={`Undelete ${labelOf(row.key, 100)}`}
            onClick={() => onUndelete(row)}
          >
            Undelete
          </button>
        )}
      </td>
    </>
  );
}

export function ChangePreview({
  value,
}: {
  readonly value: ValueStart | null | undefined;
}): JSX.Element {
  if (value == null) return <em class="muted">{value === undefined ? "not known" : "absent"}</em>;
  return (
    <>
      {value.text === "" ? <em class="muted">empty</em> : <span class="bytes">{value.text}</span>}
      <ConsulNote header={value.consul} />
    </>
  );
}
