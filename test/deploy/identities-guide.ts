/** The examples of docs/operating/identities.md, and a workstation to run them on. */
import assert from "node:assert/strict";
import { mkdirSync, symlinkSync } from "node:fs";
import { delimiter, join } from "node:path";
import type { TestContext } from "node:test";
import { launcher } from "../../cli/package-root.ts";
import { temporaryFolder } from "../support/dev-process.ts";
import { type Block, blocksOf } from "../support/doc-blocks.ts";

export const PAGE = "docs/operating/identities.md";

/** The only block that has this text. */
export function blockWith(part: string): Block {
  const found = blocksOf(PAGE).filter(({ text }) => text.includes(part));
  assert.equal(found.length, 1, `${PAGE} must have one block with ${part}`);
  return found[0];
}

/** An empty folder, and an environment with `epoxy` and these programs on PATH. */
export function workstation(t: TestContext, programs: Record<string, string> = {}) {
  const cwd = temporaryFolder(t);
  const bin = join(cwd, "bin");
  mkdirSync(bin);
  for (const [name, path] of Object.entries({ epoxy: launcher, ...programs }))
    symlinkSync(path, join(bin, name));
  const env: NodeJS.ProcessEnv = { PATH: `${bin}${delimiter}${process.env["PATH"]}`, HOME: cwd };
  return { cwd, env };
}
