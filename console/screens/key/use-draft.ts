/**
 * Unsaved edits. They are kept in memory for the session, so that following a link loses no text.
 */
import { useState } from "preact/hooks";
import type { WireBytes } from "../../../epoxy-client/src/core/bytes.ts";
import { withoutHeader } from "../../../epoxy-client/src/history/consul-header.ts";
import { binaryOf } from "../../core/bytes.ts";
import { type Session, useSession } from "../../core/session.ts";
import type { KeyState } from "./use-key.ts";
import { type EditMode, modeFor, toEditable } from "./value-text.ts";

export type Draft = {
  /** The state when editing began, which is the condition of the write. */
  readonly base: KeyState;
  /**
   * The state that the last conflict showed. The user merges with it, so it is the next condition.
   */
  readonly conflict?: KeyState;
  readonly mode: EditMode;
  readonly text: string;
  readonly isEdited: boolean;
};

let kept: { readonly client: Session["client"]; readonly drafts: Map<string, Draft> } | null = null;

function confirmUnload(event: Event): void {
  if ([...(kept?.drafts.values() ?? [])].some(({ isEdited }) => isEdited)) event.preventDefault();
}

export function draftOf(base: KeyState): Draft {
  const value = withoutHeader(base.value);
  const mode = modeFor(value);
  return { base, mode, text: toEditable(value, mode), isEdited: false };
}

export function useDraft(key: WireBytes): readonly [Draft | null, (draft: Draft | null) => void] {
  const { client } = useSession();
  if (kept?.client !== client) kept = { client, drafts: new Map() };
  const { drafts } = kept;
  const [draft, setDraft] = useState(() => drafts.get(binaryOf(key)) ?? null);
  const change = (next: Draft | null): void => {
    if (next?.isEdited === true) drafts.set(binaryOf(key), next);
    else drafts.delete(binaryOf(key));
    if (drafts.size > 0) addEventListener("beforeunload", confirmUnload);
    else removeEventListener("beforeunload", confirmUnload);
    setDraft(next);
  };
  return [draft, change];
}
