import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { fromWire } from "../../../epoxy-client/src/core/bytes.ts";
import { NothingHappened } from "../../../epoxy-client/src/core/errors.ts";
import { binaryOf, hasHiddenCharacters, keySizeError, labelOf, lineOf } from "../../core/bytes.ts";
import { type Session, useSession } from "../../core/session.ts";
import { useAction } from "../../core/use-action.ts";
import { useIdempotencyKey } from "../../core/use-idempotency-key.ts";
import { Dialog } from "../../ui/dialog.tsx";
import { KeyLink } from "../../ui/layout.tsx";
import { LeaseWarning } from "../../ui/lease-warning.tsx";
import { ErrorNotice, Notice } from "../../ui/notice.tsx";
import { checkSize } from "../key/value-text.ts";
import type { PrefixDialogProps } from "./prefix-dialog.ts";

type Draft = { readonly folder: string; readonly key: string; readonly value: string };

/** The last unsaved text of a session, so that closing the dialog does not lose it. */
const drafts = new WeakMap<Session["client"], Draft>();

export function CreateDialog({ prefix, onClose, onDone }: PrefixDialogProps): JSX.Element {
  const { client } = useSession();
  const folder = binaryOf(prefix);
  const kept = drafts.get(client);
  const [{ key, value }, setDraft] = useState(
    // A text field cannot hold every prefix.
    kept?.folder === folder ? kept : { key: lineOf(prefix) === prefix ? prefix : "", value: "" },
  );
  const edit = (change: Partial<Draft>): void => {
    const draft = { folder, key, value, ...change };
    drafts.set(client, draft);
    setDraft(draft);
  };
  const [sentKey, setSentKey] = useState("");
  const { isBusy, error, run } = useAction();
  const withIdempotencyKey = useIdempotencyKey();
  const create = async (): Promise<void> => {
    if (key === prefix && key.endsWith("/"))
      throw new Error(`the key has only its folder's name: add its own after ${labelOf(key, 100)}`);
    const sizeError = keySizeError(key);
    if (sizeError !== null) throw sizeError;
    checkSize(fromWire(value).length);
    setSentKey(key);
    await withIdempotencyKey([key, value], (idempotencyKey) =>
      client.put(key, value, { ifAbsent: true, idempotencyKey }),
    );
    drafts.delete(client);
    onDone(
      <>
        Created <KeyLink name={key} />.
      </>,
    );
  };
  const submit = { label: "Create", isDisabled: isBusy };
  return (
    <Dialog title="Create a key" onClose={onClose} onSubmit={() => run(create)} submit={submit}>
      <label class="field">
        Key
        <input
          class="bytes"
          required
          autocomplete="off"
          autocapitalize="off"
          value={key}
          onInput={(e) => edit({ key: e.currentTarget.value })}
        />
      </label>
      <label class="field">
        Value
        <textarea
          class="bytes"
          rows={8}
          spellcheck={false}
          value={value}
          onInput={(e) => edit({ value: e.currentTarget.value })}
        />
      </label>
      {hasHiddenCharacters(key) && (
        <Notice tone="warning">
          The key has spaces or characters that are easy to overlook. They are part of its name:{" "}
          <span class="bytes">{labelOf(key)}</span>
        </Notice>
      )}
      <LeaseWarning name={key} earlierLease="none" />
      {error instanceof NothingHappened && error.code === "preconditionFailed" ? (
        <Notice tone="bad">
          <KeyLink name={sentKey} /> exists already, and was not changed. Open it to edit its value,
          or choose another name.
        </Notice>
      ) : (
        <ErrorNotice error={error} />
      )}
    </Dialog>
  );
}
