/** Confines a rendering error to one part of the page, so that the navigation keeps working. */
import type { ComponentChildren, JSX } from "preact";
import { useErrorBoundary, useLayoutEffect } from "preact/hooks";
import { Notice, noticeText } from "../ui/notice.tsx";

type Props = {
  /** The part's name in the message. */
  readonly part: string;
  /** The children are rendered again when this changes. */
  readonly retryOn: unknown;
  readonly children: ComponentChildren;
};

export function ErrorBoundary({ part, retryOn, children }: Props): JSX.Element {
  const [error, reset] = useErrorBoundary((caught) => console.error(caught));
  useLayoutEffect(() => (error === undefined ? undefined : reset()), [retryOn]);
  if (error === undefined) return <>{children}</>;
  return (
    <Notice tone="bad">
      <strong>The console cannot show {part}.</strong> Reload the page, since the server may have
      been upgraded. If that does not help, report this error: <code>{noticeText(error)}</code>
    </Notice>
  );
}
