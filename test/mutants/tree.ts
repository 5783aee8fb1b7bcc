/**
 * Plants a mutant in a temporary copy of the sources, so the shipped code needs no switch for it.
 */
import { randomUUID } from "node:crypto";
import {
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import type { Mutant } from "./mutant.ts";

export const root = fileURLToPath(new URL("../..", import.meta.url));
/**
 * The paths of removed copies. They are used again, so that tsx finds the unchanged files in its
 * cache.
 */
const freePaths: string[] = [];
const COPIED = [
  "lib",
  "protocol",
  "proposals",
  "sim",
  "server",
  "epoxy-client/src",
  "consul",
  "cli",
  "deploy",
  "activities",
  "admin",
  "store",
  "workflows",
  "scripts",
  "test",
  "docs",
  "spec",
  "examples",
  // Tests run the examples of any document.
  ...readdirSync(root).filter((name) => name.endsWith(".md")),
  "package.json",
  "tsconfig.json",
];

/**
 * Matches the code wherever the formatter breaks its lines, with the trailing commas that it then
 * adds.
 */
function anyLayoutOf(code: string): RegExp {
  const tokens = code.replaceAll(/,(?=\s*[)\]}])/g, "").match(/\w+|\S/g) ?? [];
  const patterns = tokens.map((token, index) => {
    const gap = ")]}".includes(token) ? ",?\\s*" : "\\s*";
    return (index === 0 ? "" : gap) + token.replace(/\W/, "\\$&");
  });
  return new RegExp(patterns.join(""));
}

/**
 * The changed files, by name.
 * @throws Error where a text to be replaced is not there exactly once
 */
export function mutate({ name, edits }: Mutant): ReadonlyMap<string, string> {
  const texts = new Map<string, string>();
  for (const { file, from, to } of edits) {
    const parts = (texts.get(file) ?? readFileSync(join(root, file), "utf8")).split(
      anyLayoutOf(from),
    );
    if (parts.length !== 2)
      throw new Error(`"${name}": ${file} has ${parts.length - 1} times: ${from}`);
    texts.set(file, parts.join(to));
  }
  return texts;
}

/** Makes the copy; null: one without a mutant. The caller removes it. */
export function plant(mutant: Mutant | null): { readonly folder: string; remove(): void } {
  const texts = mutant === null ? new Map<string, string>() : mutate(mutant);
  const folder = freePaths.pop() ?? join(tmpdir(), `epoxy-mutant-${randomUUID()}`);
  mkdirSync(folder, { mode: 0o700 });
  for (const name of COPIED) cpSync(join(root, name), join(folder, name), { recursive: true });
  symlinkSync(join(root, "node_modules"), join(folder, "node_modules"));
  for (const [file, text] of texts) writeFileSync(join(folder, file), text);
  const remove = () => {
    rmSync(folder, { recursive: true, force: true });
    freePaths.push(folder);
  };
  return { folder, remove };
}
