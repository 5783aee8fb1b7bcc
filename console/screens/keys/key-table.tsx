/** The rows of a folder or a search, and the links to other pages. */
import type { JSX } from "preact";
import { useMemo } from "preact/hooks";
import type { WireBytes } from "../../../epoxy-client/src/client.ts";
import type { KeyRow } from "../../../server/console/keys-page.ts";
import { binaryOf, fromBinary, labelOf } from "../../core/bytes.ts";
import { formatBytes } from "../../core/format.ts";
import { hrefOf } from "../../core/router.ts";
import { useSession } from "../../core/session.ts";
import { ConsulNote } from "../../ui/consul.tsx";
import type { Place, Trail } from "./place.ts";
import { useTimeLeft } from "./use-time-left.ts";

export type ListingProps = { readonly place: Place; readonly trail: Trail };

const NAME_CHARACTERS_MAX = 200;
const ICONS = { folder: "M1.5 3h5l1.5 2h6.5v8h-13z", key: "M3.5 1.5h6l3 3v10h-9zM6 8h4M6 11h4" };

export function KeyTable({
  prefix,
  rows,
}: {
  readonly prefix: WireBytes;
  readonly rows: readonly KeyRow[];
}): JSX.Element {
  const folderLength = binaryOf(prefix).lastIndexOf("/") + 1;
  const timeLeft = useTimeLeft(
    rows.flatMap((row) => (row.kind === "key" ? (row.lease ?? []) : [])),
  );
  const body = useMemo(
    () =>
      rows.map((row) => (
        <Row key={binaryOf(row.key)} row={row} folderLength={folderLength} timeLeft={timeLeft} />
      )),
    [rows, folderLength, timeLeft],
  );
  return (
    <table class="key-table" aria-label="Keys">
      <thead>
        <tr>
          <th>Name</th>
          <th class="number">Size</th>
          <th class="number">Version</th>
          <th class="number">TTL</th>
        </tr>
      </thead>
      <tbody>{body}</tbody>
    </table>
  );
}

type RowProps = {
  readonly row: KeyRow;
  readonly folderLength: number;
  readonly timeLeft: ReturnType<typeof useTimeLeft>;
};

function Row({ row, folderLength, timeLeft }: RowProps): JSX.Element {
  // A key may be named as its folder is. It then keeps its whole name.
  const name = fromBinary(binaryOf(row.key).slice(folderLength)) || row.key;
  const key = row.kind === "key" ? row : null;
  return (
    <tr>
      <td>
        <a
          href={
            key === null ? hrefOf("keys", { prefix: row.key }) : hrefOf("key", { key: row.key })
          }
        >
          <svg class={`icon-${row.kind}`} viewBox="0 0 16 16" aria-hidden="true">
            <path d={ICONS[row.kind]} />
          </svg>
          <span class="bytes">{labelOf(name, NAME_CHARACTERS_MAX)}</span>
        </a>
        <ConsulNote header={key?.consul} />
      </td>
      <td class="number">{key && formatBytes(key.valueBytes)}</td>
      <td class="number">{key?.version}</td>
      <td class="number">
        {key?.lease !== undefined && (
          <Lease id={key.lease} timeLeft={timeLeft?.get(key.lease) ?? "Loading…"} />
        )}
      </td>
    </tr>
  );
}

function Lease({ id, timeLeft }: { readonly id: string; readonly timeLeft: string }): JSX.Element {
  const text = <span title={`Lease ${id}`}>{timeLeft}</span>;
  return useSession().may("read") ? <a href={hrefOf("leases", { lease: id })}>{text}</a> : text;
}

export function Pager({
  place,
  trail,
  next,
}: ListingProps & { readonly next: string | null }): JSX.Element | null {
  if (place.cursor === "" && next === null) return null;
  const hrefAt = (cursor: string): string => hrefOf("keys", { ...place, cursor });
  const previous = trail.get(hrefAt(place.cursor));
  return (
    <nav class="pager" aria-label="Pages">
      {place.cursor !== "" && <a href={hrefAt("")}>First page</a>}
      {previous !== undefined && <a href={previous}>Previous page</a>}
      {next !== null && (
        <a href={hrefAt(next)} onClick={() => trail.set(hrefAt(next), hrefAt(place.cursor))}>
          Next page
        </a>
      )}
    </nav>
  );
}
