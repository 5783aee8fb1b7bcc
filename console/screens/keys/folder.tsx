import type { JSX } from "preact";
import { plural } from "../../core/format.ts";
import { hrefOf } from "../../core/router.ts";
import { Empty } from "../../ui/layout.tsx";
import { Badge, ErrorNotice } from "../../ui/notice.tsx";
import { KeyTable, type ListingProps, Pager } from "./key-table.tsx";
import { useFolder } from "./use-folder.ts";

export function Folder({ place, trail }: ListingProps): JSX.Element {
  const { data: page, error, isPolling } = useFolder(place);
  if (page === undefined)
    return error === null ? <Empty>Loading…</Empty> : <ErrorNotice error={error} />;
  const folders = page.rows.filter(({ kind }) => kind === "folder").length;
  const isOnlyPage = page.cursor === null && place.cursor === "";
  const whyEmpty =
    page.cursor === null
      ? "There are no keys here."
      : "This page has only deleted keys. The next one may have more.";
  return (
    <>
      <ErrorNotice error={error} />
      {page.rows.length === 0 ? (
        <Empty>{whyEmpty}</Empty>
      ) : (
        <KeyTable prefix={place.prefix} rows={page.rows} />
      )}
      <div class="card-header">
        <p class="actions muted">
          {error === null &&
            (isPolling ? <Badge tone="neutral">Polling</Badge> : <Badge tone="good">Live</Badge>)}
          <span>
            {plural(folders, "folder")} and {plural(page.rows.length - folders, "key")}
            {isOnlyPage ? "" : " on this page"}
          </span>
          <a href={hrefOf("changes", { prefix: place.prefix })}>Follow changes</a>
          <a href={hrefOf("keys", { prefix: place.prefix, show: "deleted" })}>Deleted keys</a>
        </p>
        <Pager place={place} trail={trail} next={page.cursor} />
      </div>
    </>
  );
}
