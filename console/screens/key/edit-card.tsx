/** Edits a draft. Changes of the key never touch it. */
import type { JSX } from "preact";
import { useRef, useState } from "preact/hooks";
import { toWire, type WireBytes } from "../../../epoxy-client/src/core/bytes.ts";
import { useAction } from "../../core/use-action.ts";
import { Dialog } from "../../ui/dialog.tsx";
import { Editor } from "../../ui/editor.tsx";
import { Card } from "../../ui/layout.tsx";
import { ErrorNotice, Notice } from "../../ui/notice.tsx";
import type { Draft } from "./use-draft.ts";
import type { LiveKey } from "./use-key.ts";
import {
  checkSize,
  formatJson,
  fromEditable,
  lineBreakOf,
  modeFor,
  toEditable,
} from "./value-text.ts";
import { WriteDialog } from "./write-dialog.tsx";

type Props = { readonly live: LiveKey; readonly draft: Draft; onChange(draft: Draft | null): void };

export function EditCard({ live, draft, onChange }: Props): JSX.Element {
  const { base, mode, text } = draft;
  const [reviewed, setReviewed] = useState<WireBytes | null>(null);
  const [isDiscarding, setDiscarding] = useState(false);
  const [replacements, setReplacements] = useState(0);
  const { error, run } = useAction();
  const edit = (next: string): void => onChange({ ...draft, text: next, isEdited: true });
  const replace = (next: Draft): void => {
    onChange(next);
    setReplacements((count) => count + 1);
  };
  const close = () => onChange(null);
  const isJson = mode === "text" && /^\s*[{[]/.test(text);
  const { state = base } = live;
  // An absent key is created on the condition of its absence. Its version falls to 0 when its
  // tombstone is purged.
  const isOutdated = state.version !== base.version && (state.value ?? base.value) !== null;
  return (
    <Card
      title={base.value === null ? "New value" : `Editing version ${base.version}`}
      actions={<Tools draft={draft} isJson={isJson} run={run} onEdit={edit} onReplace={replace} />}
    >
      {isOutdated && (
        <Notice tone="warning">
          The key was {state.value === null ? "deleted" : `changed to version ${state.version}`}{" "}
          after you began. Your draft is unchanged.
        </Notice>
      )}
      <Editor
        key={replacements}
        label="Value"
        text={text}
        isJson={isJson}
        lineBreak={lineBreakOf(text)}
        onChange={edit}
      />
      <ErrorNotice error={error} />
      <div class="actions">
        <button
          type="button"
          class="primary"
          onClick={() => run(async () => setReviewed(fromEditable(text, mode)))}
        >
          Review and save
        </button>
        <button type="button" onClick={draft.isEdited ? () => setDiscarding(true) : close}>
          Cancel
        </button>
        <span class="muted">Ctrl+F or ⌘F in the editor searches the whole value.</span>
      </div>
      {reviewed !== null && (
        <WriteDialog
          live={live}
          base={base}
          reviewed={draft.conflict}
          value={reviewed}
          verb="Save"
          onConflict={(conflict) => onChange({ ...draft, conflict })}
          onClose={() => setReviewed(null)}
          onWritten={close}
        />
      )}
      {isDiscarding && <DiscardDialog onClose={() => setDiscarding(false)} onDiscard={close} />}
    </Card>
  );
}

type ToolsProps = {
  readonly draft: Draft;
  readonly isJson: boolean;
  run(work: () => Promise<void>): void;
  onEdit(text: string): void;
  /** Starts a new editor, since the line separator and the language may differ. */
  onReplace(draft: Draft): void;
};

function Tools({ draft, isJson, run, onEdit, onReplace }: ToolsProps): JSX.Element {
  const picker = useRef<HTMLInputElement>(null);
  const other = draft.mode === "text" ? "hex" : "text";
  const format = async (): Promise<void> => {
    const formatted = formatJson(draft.text);
    if (formatted === null)
      throw new Error(
        "the text is not valid JSON, or is nested too deeply, so it was not formatted",
      );
    onEdit(formatted);
  };
  const switchMode = async () =>
    onReplace({
      ...draft,
      mode: other,
      text: toEditable(fromEditable(draft.text, draft.mode), other),
    });
  const upload = async (): Promise<void> => {
    const input = picker.current as HTMLInputElement;
    const file = input.files?.[0];
    // Otherwise choosing the same file again would cause no event.
    input.value = "";
    if (file === undefined) return;
    checkSize(file.size);
    const value = toWire(new Uint8Array(await file.arrayBuffer()));
    onReplace({
      ...draft,
      mode: modeFor(value),
      text: toEditable(value, modeFor(value)),
      isEdited: true,
    });
  };
  return (
    <>
      {isJson && (
        <button type="button" class="small" onClick={() => run(format)}>
          Format JSON
        </button>
      )}
      <button type="button" class="small" onClick={() => run(switchMode)}>
        Edit as {other}
      </button>
      <button type="button" class="small" onClick={() => picker.current?.click()}>
        Upload a file
      </button>
      <input ref={picker} type="file" hidden onChange={() => run(upload)} />
    </>
  );
}

function DiscardDialog({
  onClose,
  onDiscard,
}: {
  onClose(): void;
  onDiscard(): void;
}): JSX.Element {
  const discard = { label: "Discard", isDanger: true };
  return (
    <Dialog
      title="Discard your draft?"
      closeLabel="Keep editing"
      onClose={onClose}
      onSubmit={onDiscard}
      submit={discard}
    >
      <p>The text in the editor will be lost.</p>
    </Dialog>
  );
}
