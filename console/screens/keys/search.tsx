/**
 * The server examines a bounded number of names or values for each request. The search continues
 * until it has a page of matches, or is stopped.
 */
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import type { KeysPage } from "../../../server/console/keys-page.ts";
import { plural } from "../../core/format.ts";
import { hrefOf } from "../../core/router.ts";
import { useSession } from "../../core/session.ts";
import { useLoad } from "../../core/use-load.ts";
import { Empty } from "../../ui/layout.tsx";
import { ErrorNotice } from "../../ui/notice.tsx";
import { KeyTable, type ListingProps, Pager } from "./key-table.tsx";

const MATCHES_MIN = 100;

export function Search({ place, trail }: ListingProps): JSX.Element {
  const session = useSession();
  const [found, setFound] = useState<KeysPage>({ rows: [], scanned: 0, cursor: place.cursor });
  const [isStopped, setStopped] = useState(false);
  const isComplete = found.cursor === null || found.rows.length >= MATCHES_MIN;
  const step = async (signal: AbortSignal): Promise<void> => {
    if (isStopped || isComplete) return;
    const page = await session.get<KeysPage>(
      "/console/keys",
      { ...place, cursor: found.cursor ?? "" },
      signal,
    );
    if (!signal.aborted)
      setFound({
        rows: [...found.rows, ...page.rows],
        scanned: found.scanned + page.scanned,
        cursor: page.cursor,
      });
  };
  const { error, reload } = useLoad(step, [found.cursor, isStopped]);
  const isRunning = !isComplete && !isStopped && error === null;
  const state = isComplete ? "Found" : isRunning ? "Searching… Found" : "Stopped. Found";
  return (
    <>
      <div class="card-header">
        <p role="status" aria-busy={isRunning}>
          {state} {plural(found.rows.length, "key")} among{" "}
          {plural(found.scanned, place.contains === "" ? "name" : "value")}.
        </p>
        <div class="actions">
          {!isComplete && (
            <button
              type="button"
              class="small"
              onClick={() => (error === null ? setStopped(!isStopped) : reload())}
            >
              {isRunning ? "Stop" : "Continue"}
            </button>
          )}
          <a href={hrefOf("keys", { prefix: place.prefix })}>Clear the search</a>
        </div>
      </div>
      <ErrorNotice error={error} />
      {found.rows.length > 0 && <KeyTable prefix={place.prefix} rows={found.rows} />}
      {found.rows.length === 0 && isComplete && (
        <Empty>
          No {place.cursor === "" ? "" : "further "}
          {place.contains === "" ? "key" : "value"} here contains this text.
        </Empty>
      )}
      <Pager place={place} trail={trail} next={isComplete ? found.cursor : null} />
    </>
  );
}
