/**
 * The deleted keys of a prefix, the newest first. The search continues until it has a page of them,
 * or is stopped.
 */
import type { JSX } from "preact";
import { useMemo, useState } from "preact/hooks";
import {
  type DeletedKey,
  type DeletedPage,
  findDeleted,
  obstacles,
  undeleteKey,
} from "../../../admin/bulk/undelete.ts";
import { areSame } from "../../../epoxy-client/src/core/bytes.ts";
import { withoutHeader } from "../../../epoxy-client/src/history/consul-header.ts";
import { binaryOf, fromBinary, labelOf, lineOf } from "../../core/bytes.ts";
import { formatDateTime, plural } from "../../core/format.ts";
import { hrefOf } from "../../core/router.ts";
import { useSession } from "../../core/session.ts";
import { useAction } from "../../core/use-action.ts";
import { useCloseSignal } from "../../core/use-close-signal.ts";
import { useLoad } from "../../core/use-load.ts";
import { Empty, KeyLink } from "../../ui/layout.tsx";
import { Badge, ErrorNotice, Notice } from "../../ui/notice.tsx";
import type { ListingProps } from "./key-table.tsx";
import { purgedWarning } from "./undelete-dialog.tsx";

type Found = Omit<DeletedPage, "keys"> & {
  readonly keys: readonly DeletedKey[];
  readonly pages: number;
  readonly isComplete: boolean;
};

const ROWS_TOGETHER = 100;
const FOLDERS_MAX = 20;
const PREVIEW_CHARACTERS_MAX = 200;

export function Deleted({ place: { prefix } }: ListingProps): JSX.Element {
  const { client } = useSession();
  const signal = useCloseSignal();
  const pages = useMemo(
    () => findDeleted(client, { name: prefix, isPrefix: true, read: "local", signal }),
    [],
  );
  const [found, setFound] = useState<Found>({
    keys: [],
    searchedToMs: null,
    reachMs: null,
    unnamed: 0,
    purged: 0,
    beganMs: null,
    pages: 0,
    isComplete: false,
  });
  const [rowsMax, setRowsMax] = useState(ROWS_TOGETHER);
  const isWanted = !found.isComplete && found.keys.length <= rowsMax;
  const step = async (): Promise<void> => {
    if (!isWanted) return;
    const { done, value } = await pages.next();
    setFound(
      done
        ? { ...found, isComplete: true }
        : { ...found, ...value, keys: [...found.keys, ...value.keys], pages: found.pages + 1 },
    );
  };
  const { error } = useLoad(step, [found.pages, isWanted]);
  const isRunning = isWanted && error === null;
  const keys = found.keys.slice(0, rowsMax);
  return (
    <>
      <div class="card-header">
        <p role="status" aria-busy={isRunning}>
          {isRunning ? "Searching… Found" : found.isComplete ? "Found" : "Found at least"}{" "}
          {plural(found.keys.length + found.unnamed, "deleted key")}
          {isRunning &&
            found.searchedToMs !== null &&
            ` since ${formatDateTime(found.searchedToMs)}`}
          .{" "}
          {found.reachMs !== null &&
            `This datacenter's change stream reaches back to ${formatDateTime(found.reachMs)}.`}
        </p>
        <a href={hrefOf("keys", { prefix })}>Back to the keys</a>
      </div>
      <ErrorNotice error={error} />
      {found.purged !== 0 && <Notice tone="warning">{purgedWarning(found.purged)}</Notice>}
      {prefix === "" && <Folders keys={found.keys} />}
      {keys.length === 0 && found.isComplete && <Empty>No key here is deleted.</Empty>}
      {keys.length > 0 && (
        <table class="stacked" aria-label="Deleted keys">
          <thead>
            <tr>
              <th>Key</th>
              <th>Deleted</th>
              <th>Last value</th>
              <th>State</th>
            </tr>
          </thead>
          <tbody>
            {keys.map((deleted) => (
              <Row key={binaryOf(deleted.key)} deleted={deleted} />
            ))}
          </tbody>
        </table>
      )}
      {found.keys.length > rowsMax && (
        <button type="button" onClick={() => setRowsMax(rowsMax + ROWS_TOGETHER)}>
          Show more
        </button>
      )}
    </>
  );
}

/** An undelete needs a prefix, so that it cannot bring back what other programs have deleted. */
function Folders({ keys }: { readonly keys: readonly DeletedKey[] }): JSX.Element | null {
  const { may } = useSession();
  const names = new Set(keys.flatMap(({ key }) => /^[^/]*\//.exec(binaryOf(key)) ?? []));
  const folders = [...names].map(fromBinary).filter((folder) => may("write", folder));
  if (folders.length === 0) return null;
  return (
    <p class="actions">
      To undelete many keys at once, open their folder:
      {folders.slice(0, FOLDERS_MAX).map((prefix) => (
        <a key={binaryOf(prefix)} class="bytes" href={hrefOf("keys", { prefix, show: "deleted" })}>
          {labelOf(prefix, 60)}
        </a>
      ))}
    </p>
  );
}

function Row({ deleted }: { readonly deleted: DeletedKey }): JSX.Element {
  const { client, may } = useSession();
  const { key, atMs, value } = deleted;
  const [state, setState] = useState<DeletedKey["obstacle"] | "restored">(deleted.obstacle);
  const { isBusy, isRetry, error, run } = useAction();
  const preview = useMemo(
    () => (value === null ? "" : lineOf(withoutHeader(value), PREVIEW_CHARACTERS_MAX)),
    [value],
  );
  const undelete = async (): Promise<void> => {
    const obstacle = await undeleteKey(client, deleted);
    if (obstacle === "purged")
      throw new Error(
        "the key was not restored, since its tombstone was purged and the datacenters do not agree on the time: check their clocks, and try again",
      );
    // The change may be that of the interrupted attempt.
    const current = obstacle === "changed" && isRetry ? await client.get(key) : null;
    setState(
      obstacle === null || (current !== null && areSame(current.value, value))
        ? "restored"
        : obstacle,
    );
  };
  return (
    <tr>
      <td>
        <KeyLink name={key} />
      </td>
      <td data-label="Deleted">
        {atMs === null ? <em class="muted">earlier</em> : formatDateTime(atMs)}
      </td>
      <td data-label="Last value">
        {value === null ? <em class="muted">not known</em> : <span class="bytes">{preview}</span>}
      </td>
      <td data-label="State">
        {state !== null && (
          <Badge tone={state === "restored" ? "good" : "neutral"}>
            {state === "restored" ? state : obstacles[state]}
          </Badge>
        )}{" "}
        {(state === null || state === "purged") && may("write", key) && (
          <button
            type="button"
            class="small"
            aria-label={`Undelete ${labelOf(key, 100)}`}
            aria-busy={isBusy}
            onClick={() => run(undelete)}
          >
            Undelete
          </button>
        )}
        <ErrorNotice error={error} />
      </td>
    </tr>
  );
}
