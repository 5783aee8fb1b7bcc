/** What the dialogs of the Keys screen share. */
import type { ComponentChildren } from "preact";
import { useEffect, useMemo } from "preact/hooks";
import type { WireBytes } from "../../../epoxy-client/src/client.ts";

export type PrefixDialogProps = {
  readonly prefix: WireBytes;
  onClose(): void;
  /** Closes the dialog, and shows the message on the screen. */
  onDone(message: ComponentChildren): void;
};

/** Aborts when the dialog closes, so that no long operation continues unseen. */
export function useCloseSignal(): AbortSignal {
  const controller = useMemo(() => new AbortController(), []);
  useEffect(() => () => controller.abort(), [controller]);
  return controller.signal;
}
