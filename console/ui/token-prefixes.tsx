/** Where a token that is restricted to some keys starts. */
import type { JSX } from "preact";
import type { WireBytes } from "../../epoxy-client/src/client.ts";
import { binaryOf, labelOf, startsWith } from "../core/bytes.ts";
import { hrefOf, type Route } from "../core/router.ts";
import { type Session, useSession } from "../core/session.ts";
import { Card } from "./layout.tsx";

/** The prefixes that the token can read, without those that another one covers. */
function rootsOf({ permissions }: Session): WireBytes[] {
  const prefixes = [
    ...new Map(permissions.map(({ prefix }) => [binaryOf(prefix), prefix])).values(),
  ];
  return prefixes.filter(
    (prefix) => !prefixes.some((other) => other !== prefix && startsWith(prefix, other)),
  );
}

/** The prefix of the URL, or else the token's only prefix. */
export function usePrefix(route: Route): WireBytes {
  const [root = "", ...others] = rootsOf(useSession());
  return route.parameters["prefix"] || (others.length === 0 ? root : "");
}

export function TokenPrefixes({ screen }: { readonly screen: "keys" | "changes" }): JSX.Element {
  return (
    <Card title="Choose a prefix">
      <p class="muted">This token can read only the keys with these prefixes.</p>
      {rootsOf(useSession()).map((prefix) => (
        <p key={binaryOf(prefix)}>
          <a class="bytes" href={hrefOf(screen, { prefix })}>
            {labelOf(prefix)}
          </a>
        </p>
      ))}
    </Card>
  );
}
