/** The width of text on a terminal, where `東` takes two columns and a combining accent none. */
import { createRequire } from "node:module";

const require = createRequire(import.meta.url);
let library: typeof import("string-width") | undefined;

export function widthOf(text: string): number {
  if (!/\P{ASCII}/u.test(text)) return text.length;
  // Loading its Unicode tables would delay every command, and most print only ASCII.
  library ??= require("string-width") as typeof import("string-width");
  return library.default(text);
}

/** Breaks a line between words, and indents the continuation lines. A long word stays whole. */
export function wrap(text: string, columns: number): string {
  const [first = "", ...words] = text.split(" ");
  const lines = [first];
  for (const word of words) {
    const longer = `${lines.at(-1)} ${word}`;
    if (widthOf(longer) <= columns) lines[lines.length - 1] = longer;
    else lines.push(`  ${word}`);
  }
  return lines.join("\n");
}
