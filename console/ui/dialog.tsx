import type { ComponentChildren, JSX } from "preact";
import { useId, useLayoutEffect, useRef } from "preact/hooks";

type Submit = {
  readonly label: string;
  readonly isDanger?: boolean;
  readonly isDisabled?: boolean;
  readonly isBusy?: boolean;
};
type Props = {
  readonly title: string;
  onClose(): void;
  /** While work is in progress: replaces `onClose`, and the closing button says "Stop". */
  readonly onStop?: (() => void) | false;
  /** Called for the submit button, and for Enter in a field. */
  onSubmit?(): void;
  /** The submit button, unless `actions` has it. */
  readonly submit?: Submit;
  /** The buttons after the one that closes the dialog. */
  readonly actions?: ComponentChildren;
  readonly closeLabel?: string;
  readonly isWide?: boolean;
  readonly children: ComponentChildren;
};

/**
 * A modal dialog that is open while it is rendered. The browser keeps the focus inside, and gives
 * it back afterwards.
 */
export function Dialog({
  title,
  onClose,
  onStop,
  onSubmit,
  submit,
  actions,
  closeLabel = "Cancel",
  isWide = false,
  children,
}: Props): JSX.Element {
  const element = useRef<HTMLDialogElement>(null);
  const titleId = useId();
  useLayoutEffect(() => {
    const dialog = element.current;
    dialog?.showModal();
    return () => dialog?.close();
  }, []);
  // A field loses the focus while it is disabled. It gets it back afterwards, so that Enter submits
  // the next step.
  const submitter = useRef<Element | null>(null);
  const wasDisabled = useRef(false);
  useLayoutEffect(() => {
    if (!(submitter.current instanceof HTMLInputElement)) return;
    const hasLostFocus =
      document.activeElement === document.body || document.activeElement === element.current;
    if (wasDisabled.current && hasLostFocus) submitter.current.focus();
    wasDisabled.current = submitter.current.matches(":disabled");
  });
  // Holding Enter must not confirm a step that the user has not seen.
  const ignoreRepeat = (event: KeyboardEvent): void => {
    if (event.repeat && event.key === "Enter" && event.target === submitter.current)
      event.preventDefault();
  };
  const close = onStop || onClose;
  const handleSubmit = (event: Event): void => {
    event.preventDefault();
    submitter.current = document.activeElement;
    onSubmit?.();
  };
  return (
    <dialog
      ref={element}
      class={isWide ? "wide" : undefined}
      aria-labelledby={titleId}
      // The `cancel` event of a file picker bubbles.
      onCancel={(event) => event.target === element.current && close()}
    >
      <form onSubmit={handleSubmit} onKeyDown={ignoreRepeat}>
        <h2 id={titleId}>{title}</h2>
        {children}
        <div class="actions">
          <button type="button" onClick={close}>
            {onStop ? "Stop" : closeLabel}
          </button>
          {actions}
          {submit && (
            <button
              type="submit"
              class={submit.isDanger ? "danger" : "primary"}
              aria-busy={submit.isBusy}
              disabled={submit.isDisabled}
            >
              {submit.label}
            </button>
          )}
        </div>
      </form>
    </dialog>
  );
}
