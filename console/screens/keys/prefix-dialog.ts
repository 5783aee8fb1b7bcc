/** What the dialogs of the Keys screen share. */
import type { ComponentChildren } from "preact";
import type { WireBytes } from "../../../epoxy-client/src/client.ts";
import type { Tone } from "../../ui/notice.tsx";

export type PrefixDialogProps = {
  readonly prefix: WireBytes;
  onClose(): void;
  /** Closes the dialog, and shows the message on the screen. */
  onDone(message: ComponentChildren, tone?: Tone): void;
};
