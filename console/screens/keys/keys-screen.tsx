import "./keys.css";
import type { ComponentChildren, JSX } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { binaryOf } from "../../core/bytes.ts";
import { type Route, textParameter } from "../../core/router.ts";
import { useSession } from "../../core/session.ts";
import { Breadcrumbs } from "../../ui/breadcrumbs.tsx";
import { PageHeader } from "../../ui/layout.tsx";
import { MoveDialog } from "../../ui/move-dialog.tsx";
import { Notice, type Tone } from "../../ui/notice.tsx";
import { TokenPrefixes, usePrefix } from "../../ui/token-prefixes.tsx";
import { CreateDialog } from "./create-dialog.tsx";
import { DeleteDialog } from "./delete-dialog.tsx";
import { Deleted } from "./deleted.tsx";
import { ExportDialog } from "./export-dialog.tsx";
import { Folder } from "./folder.tsx";
import { ImportDialog } from "./import-dialog.tsx";
import type { PrefixDialogProps } from "./prefix-dialog.ts";
import { Search } from "./search.tsx";
import { SearchForm } from "./search-form.tsx";
import { UndeletePrefixDialog } from "./undelete-dialog.tsx";

const MovePrefixDialog = ({ prefix, ...rest }: PrefixDialogProps): JSX.Element => (
  <MoveDialog from={prefix} isPrefix {...rest} />
);
const DIALOGS = {
  move: MovePrefixDialog,
  create: CreateDialog,
  import: ImportDialog,
  export: ExportDialog,
  delete: DeleteDialog,
  undelete: UndeletePrefixDialog,
};

export function KeysScreen({ route }: { readonly route: Route }): JSX.Element {
  const { may, mayWriteSome } = useSession();
  const prefix = usePrefix(route);
  const text = (name: string): string => textParameter(route, name);
  const place = {
    prefix,
    search: text("search"),
    contains: text("contains"),
    cursor: text("cursor"),
  };
  const showsDeleted = text("show") === "deleted";
  const [dialog, setDialog] = useState<keyof typeof DIALOGS | null>(null);
  const [result, setResult] = useState<ComponentChildren>(null);
  /** Each completed action reloads the listing, since a search is not live. */
  const [actionsDone, setActionsDone] = useState(0);
  const trail = useRef(new Map<string, string>()).current;
  // A dialog must not outlive its prefix, as it would after the browser's Back button.
  const shown = useRef(binaryOf(prefix));
  useLayoutEffect(() => {
    if (shown.current === binaryOf(prefix)) return;
    shown.current = binaryOf(prefix);
    setDialog(null);
    setResult(null);
  }, [binaryOf(prefix)]);
  if (!may("read", prefix))
    return (
      <>
        <PageHeader title="Keys" />
        <TokenPrefixes screen="keys" />
      </>
    );
  const button = (name: keyof typeof DIALOGS, label: string, kind?: string) => (
    <button type="button" class={kind} onClick={() => setDialog(name)}>
      {label}
    </button>
  );
  const actions = (
    <>
      {may("write", prefix) && prefix !== "" && button("delete", "Delete prefix", "danger")}
      {mayWriteSome && prefix !== "" && button("move", "Copy or move")}
      {button("export", "Export")}
      {may("write", prefix) && button("import", "Import")}
      {may("write", prefix) && button("create", "Create key", "primary")}
    </>
  );
  const finish = (message: ComponentChildren, tone: Tone = "good"): void => {
    setDialog(null);
    setResult(<Notice tone={tone}>{message}</Notice>);
    setActionsDone(actionsDone + 1);
  };
  const Listing = showsDeleted ? Deleted : place.search + place.contains === "" ? Folder : Search;
  const Shown = dialog === null ? null : DIALOGS[dialog];
  return (
    <>
      {showsDeleted ? (
        <PageHeader
          title="Deleted keys"
          actions={
            may("write", prefix) &&
            prefix !== "" &&
            button("undelete", "Undelete prefix", "primary")
          }
        />
      ) : (
        <PageHeader title="Keys" actions={actions} />
      )}
      {result}
      <div class="card">
        <div class="card-header">
          <Breadcrumbs prefix={prefix} isCurrent />
          {!showsDeleted && <SearchForm key={binaryOf(prefix)} place={place} />}
        </div>
        <Listing key={JSON.stringify([place, actionsDone])} place={place} trail={trail} />
      </div>
      {Shown !== null && (
        <Shown
          key={binaryOf(prefix)}
          prefix={prefix}
          onClose={() => setDialog(null)}
          onDone={finish}
        />
      )}
    </>
  );
}
