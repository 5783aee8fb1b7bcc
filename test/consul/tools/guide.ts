/** The settings and the tokens of the guide, so that the tests check what users read. */
import assert from "node:assert/strict";
import { Secret } from "../../../server/access/secret.ts";
import type { ApiToken, Scope } from "../../../server/access/tokens.ts";
import { type Block, blocksOf, textOf } from "../../support/doc-blocks.ts";

const page = "docs/guides/consul.md";

export const tokenOf = (tool: string): string => `the-test-token-of-${tool}`;

/** One for each row of the guide's table. */
export const guideTokens: ApiToken[] = Array.from(
  textOf(page).matchAll(/^\| (\w+) \| `(read|write)` \| `(\S+)` \|/gm),
  ([, tool, scope, prefix]) => ({
    scope: scope as Scope,
    prefix,
    token: new Secret(tokenOf(tool)),
  }),
);

export function findBlock(part: string): Block {
  const found = blocksOf(page).filter(({ how, text }) => how !== "output" && text.includes(part));
  assert.equal(found.length, 1, `${page} has one block with ${part}`);
  return found[0];
}

/**
 * The code block that contains `part`, with these addresses in place of the gateways of a local
 * cluster.
 */
export function blockWith(part: string, addresses: readonly string[]): string {
  return findBlock(part).text.replaceAll(
    /127\.0\.0\.1:71(\d)5/g,
    (_, datacenter) => addresses[datacenter - 1],
  );
}
