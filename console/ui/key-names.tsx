import type { JSX } from "preact";
import type { WireBytes } from "../../epoxy-client/src/client.ts";
import { binaryOf, labelOf } from "../core/bytes.ts";
import { formatCount } from "../core/format.ts";

type Props = { readonly count: number; readonly keys: readonly WireBytes[] };

/** The first of `count` keys, one on each line. */
export function KeyNames({ count, keys }: Props): JSX.Element {
  return (
    <>
      {keys.map((key) => (
        <p key={binaryOf(key)} class="bytes">
          {labelOf(key, 100)}
        </p>
      ))}
      {count > keys.length && <p>and {formatCount(count - keys.length)} more</p>}
    </>
  );
}
