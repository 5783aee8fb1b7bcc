import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { NothingHappened } from "../../../epoxy-client/src/core/errors.ts";
import { hasHiddenCharacters, labelOf, lineOf } from "../../core/bytes.ts";
import { useSession } from "../../core/session.ts";
import { useAction } from "../../core/use-action.ts";
import { useIdempotencyKey } from "../../core/use-idempotency-key.ts";
import { Dialog } from "../../ui/dialog.tsx";
import { KeyLink } from "../../ui/layout.tsx";
import { LeaseWarning } from "../../ui/lease-warning.tsx";
import { ErrorNotice, Notice } from "../../ui/notice.tsx";
import type { PrefixDialogProps } from "./prefix-dialog.ts";

export function CreateDialog({ prefix, onClose, onDone }: PrefixDialogProps): JSX.Element {
  const { client } = useSession();
  // A text field cannot hold every prefix.
  const [key, setKey] = useState(lineOf(prefix) === prefix ? prefix : "");
  const [value, setValue] = useState("");
  const [sentKey, setSentKey] = useState("");
  const { isBusy, error, run } = useAction();
  const withIdempotencyKey = useIdempotencyKey();
  const create = async (): Promise<void> => {
    setSentKey(key);
    await withIdempotencyKey([key, value], (idempotencyKey) =>
      client.put(key, value, { ifAbsent: true, idempotencyKey }),
    );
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
          onInput={(e) => setKey(e.currentTarget.value)}
        />
      </label>
      <label class="field">
        Value
        <textarea
          class="bytes"
          rows={8}
          spellcheck={false}
          value={value}
          onInput={(e) => setValue(e.currentTarget.value)}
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
