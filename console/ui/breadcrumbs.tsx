import type { JSX } from "preact";
import type { WireBytes } from "../../epoxy-client/src/client.ts";
import { binaryOf, fromBinary, labelOf } from "../core/bytes.ts";
import { hrefOf } from "../core/router.ts";
import { useSession } from "../core/session.ts";

const LABEL_CHARACTERS_MAX = 60;

/**
 * The folders that lead to a prefix. Those that the token may read are links.
 * @param isCurrent whether the prefix itself is on screen
 */
export function Breadcrumbs({
  prefix,
  isCurrent,
}: {
  readonly prefix: WireBytes;
  readonly isCurrent: boolean;
}): JSX.Element {
  const { may } = useSession();
  const parts = binaryOf(prefix).match(/[^/]*\/|[^/]+/g) ?? [];
  const currentAt = (depth: number) => (isCurrent && depth === parts.length ? "page" : undefined);
  return (
    <nav class="breadcrumbs" aria-label="Folders">
      <a href={hrefOf("keys")} aria-current={currentAt(0)}>
        All keys
      </a>
      {parts.map((part, i) => {
        const path = fromBinary(parts.slice(0, i + 1).join(""));
        const label = labelOf(fromBinary(part), LABEL_CHARACTERS_MAX);
        return (
          <span key={binaryOf(path)}>
            {may("read", path) ? (
              <a
                class="bytes"
                href={hrefOf("keys", { prefix: path })}
                aria-current={currentAt(i + 1)}
              >
                {label}
              </a>
            ) : (
              <span class="bytes muted">{label}</span>
            )}
          </span>
        );
      })}
    </nav>
  );
}
