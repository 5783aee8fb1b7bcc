/** A list of remarks in which those about many learners are folded, so that the rest stand out. */
import type { JSX } from "preact";
import { hasManyLearners } from "../../../admin/health/learners.ts";

/** `votes` is false only for a remark about a learner. */
type Item = { readonly votes: boolean; readonly element: JSX.Element };

export function MemberList({
  kind,
  items,
}: {
  readonly kind: string;
  readonly items: readonly Item[];
}): JSX.Element {
  const list = (some: readonly Item[]) =>
    some.length > 0 && <ul class={kind}>{some.map(({ element }) => element)}</ul>;
  const folded = hasManyLearners(items) ? items.filter(({ votes }) => !votes) : [];
  return (
    <>
      {list(items.filter((item) => !folded.includes(item)))}
      {folded.length > 0 && (
        <details>
          <summary>Learners ({folded.length})</summary>
          {list(folded)}
        </details>
      )}
    </>
  );
}
