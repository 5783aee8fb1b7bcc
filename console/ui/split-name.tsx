/** The dialogs' refusal of a prefix that ends within a folder's name, and the box that lifts it. */
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { SplitsName } from "../../admin/bulk/split-name.ts";
import { labelOf } from "../core/bytes.ts";
import { ErrorNotice, Notice } from "./notice.tsx";

/** @param error that of the dialog's action. `errorNotice` shows it, whatever its kind */
export function useSplitName(error: unknown): {
  readonly allowsSplitName: boolean;
  readonly errorNotice: JSX.Element;
} {
  const [allowed, setAllowed] = useState<SplitsName | null>(null);
  const refusal = error instanceof SplitsName ? error : allowed;
  const errorNotice = (
    <>
      {refusal !== null && (
        <Notice tone="warning">
          <p>
            The prefix ends within a name, so it also selects{" "}
            <span class="bytes">{labelOf(refusal.selected, 100)}</span>. To select one folder, open
            it and start there.
          </p>
          <label>
            <input
              type="checkbox"
              onChange={(event) => setAllowed(event.currentTarget.checked ? refusal : null)}
            />{" "}
            Include all such keys
          </label>
        </Notice>
      )}
      {refusal !== error && <ErrorNotice error={error} />}
    </>
  );
  return { allowsSplitName: allowed !== null, errorNotice };
}
