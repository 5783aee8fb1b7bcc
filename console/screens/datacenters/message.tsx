import type { JSX } from "preact";
import { sentenceOf } from "../../ui/notice.tsx";

/** A message as a sentence, with the commands that it has in backticks set as code. */
export function Message({ text }: { readonly text: string }): JSX.Element {
  const parts = sentenceOf(text).split("`");
  return <>{parts.map((part, i) => (i % 2 === 0 ? part : <code key={i}>{part}</code>))}</>;
}
