/** What the dialogs of the Keys screen share. */
import type { ComponentChildren } from "preact";
import type { WireBytes } from "../../../epoxy-client/src/client.ts";

export type PrefixDialogProps = {
  readonly prefix: WireBytes;
  onClose(): void;
  /** Closes the dialog, and shows the message on the screen. */
  onDone(message: ComponentChildren): void;
};
