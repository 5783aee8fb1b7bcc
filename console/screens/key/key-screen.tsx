/** One key: its value, history, copies and dependencies. */
import "./key.css";
import type { ComponentChildren, JSX } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import type { WireBytes } from "../../../epoxy-client/src/core/bytes.ts";
import { binaryOf, fromBinary, keySizeError, labelOf } from "../../core/bytes.ts";
import { hrefOf, type Route, textParameter } from "../../core/router.ts";
import { useSession } from "../../core/session.ts";
import { Breadcrumbs } from "../../ui/breadcrumbs.tsx";
import { Empty, PageHeader, Tabs } from "../../ui/layout.tsx";
import { MoveDialog } from "../../ui/move-dialog.tsx";
import { ErrorNotice, Notice, type Tone } from "../../ui/notice.tsx";
import { CurlDialog } from "./curl-dialog.tsx";
import { DatacentersTab } from "./datacenters-tab.tsx";
import { EditCard } from "./edit-card.tsx";
import { Facts } from "./facts.tsx";
import { GraphTab } from "./graph-tab.tsx";
import { HistoryTab } from "./history-tab.tsx";
import { draftOf, useDraft } from "./use-draft.ts";
import { type KeyState, useKey } from "./use-key.ts";
import { AbsentCard, ValueCard } from "./value-tab.tsx";
import { WriteDialog } from "./write-dialog.tsx";

const TABS = {
  "": "Value",
  history: "History",
  datacenters: "Datacenters",
  dependencies: "Dependencies",
};
const TITLE_CHARACTERS_MAX = 300;

export function KeyScreen({ route }: { readonly route: Route }): JSX.Element {
  const { may } = useSession();
  const name = route.parameters["key"] ?? "";
  if (name === "")
    return <PageHeader title="Key">This URL names no key. Enter one under “Go to key”.</PageHeader>;
  if (!may("read", name))
    return (
      <PageHeader title={labelOf(name, TITLE_CHARACTERS_MAX)}>
        Your token may not read this key.
      </PageHeader>
    );
  const sizeError = keySizeError(name);
  if (sizeError !== null)
    return (
      <>
        <PageHeader title="Key" />
        <ErrorNotice error={sizeError} />
      </>
    );
  return <OneKey key={binaryOf(name)} name={name} route={route} />;
}

function OneKey({ name, route }: { readonly name: WireBytes; readonly route: Route }): JSX.Element {
  const { may, mayWriteSome } = useSession();
  const mayWrite = may("write", name);
  const live = useKey(name);
  const [draft, setDraft] = useDraft(name);
  const [dialog, setDialog] = useState<"curl" | "move" | "delete" | null>(null);
  const [moved, setMoved] = useState<ComponentChildren>(null);
  const { state } = live;
  const tab = Object.keys(TABS).find((each) => each === textParameter(route, "tab")) ?? "";
  const tabs = Object.entries(TABS).map(([id, label]) => ({
    label,
    href: hrefOf("key", { key: name, tab: id }),
    isCurrent: id === tab,
  }));
  const close = (): void => setDialog(null);
  const finishMove = (message: ComponentChildren, tone: Tone = "good"): void => {
    close();
    setMoved(<Notice tone={tone}>{message}</Notice>);
  };
  const edit = (): void => setDraft(draftOf(state as KeyState));
  const editButton = useRef<HTMLButtonElement>(null);
  const wasEditing = useRef(false);
  useLayoutEffect(() => {
    // The element that had the focus was removed with the editor.
    if (wasEditing.current && draft === null) editButton.current?.focus();
    wasEditing.current = draft !== null;
  }, [draft]);
  const mayChange = mayWrite && state?.value != null && draft === null;
  const actions = state !== undefined && (
    <>
      {mayChange && tab === "" && (
        <button ref={editButton} type="button" class="primary" onClick={edit}>
          Edit
        </button>
      )}
      <button type="button" onClick={() => setDialog("curl")}>
        Copy as curl
      </button>
      {mayWriteSome && state.value !== null && draft === null && (
        <button type="button" onClick={() => setDialog("move")}>
          Copy or move
        </button>
      )}
      {mayChange && (
        <button type="button" class="danger" onClick={() => setDialog("delete")}>
          Delete
        </button>
      )}
    </>
  );
  return (
    <>
      <Breadcrumbs
        prefix={fromBinary(binaryOf(name).replace(/(?<![^/])[^/]+$/, ""))}
        isCurrent={false}
      />
      <PageHeader title={labelOf(name, TITLE_CHARACTERS_MAX)} actions={actions} />
      <ErrorNotice error={live.error} />
      {moved}
      {state === undefined && live.error === null && <Empty>Loading…</Empty>}
      {state !== undefined && (
        <>
          <Facts live={live} state={state} hasDraft={draft?.isEdited === true} />
          <Tabs label="Views of the key" tabs={tabs} />
          {tab === "" && draft !== null && (
            <EditCard live={live} draft={draft} onChange={setDraft} />
          )}
          {tab === "" && state.value !== null && draft?.base.version !== state.version && (
            <ValueCard
              name={name}
              title={draft === null ? "Value" : "Current value"}
              stored={state.value}
              wantedFormat={textParameter(route, "format")}
            />
          )}
          {tab === "" && state.value === null && draft === null && (
            <AbsentCard name={name} version={state.version} onCreate={mayWrite ? edit : null} />
          )}
          {tab === "history" && <HistoryTab live={live} state={state} />}
          {tab === "datacenters" && <DatacentersTab name={name} />}
          {tab === "dependencies" && <GraphTab name={name} />}
          {dialog === "curl" && <CurlDialog live={live} state={state} onClose={close} />}
          {dialog === "move" && (
            <MoveDialog from={name} isPrefix={false} onClose={close} onDone={finishMove} />
          )}
          {dialog === "delete" && (
            <WriteDialog
              live={live}
              base={state}
              value={null}
              verb="Delete"
              onClose={close}
              onWritten={close}
            />
          )}
        </>
      )}
    </>
  );
}
