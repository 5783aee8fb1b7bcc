/**
 * An error in text that a person wrote. The message never quotes the text, which may have secrets.
 */
export class InputError extends Error {
  override readonly name = "InputError";
}

/**
 * A position in a text as editors show it: line and column.
 * @param first the number of the text's first line
 */
export function lineAndColumn(text: string, at: number, first = 1): string {
  const lines = text.slice(0, at).split(/\r\n|\n|\r/);
  // A surrogate pair is one column.
  const columns = (lines.at(-1) ?? "").replace(/[\ud800-\udbff][\udc00-\udfff]/g, " ").length;
  return `line ${lines.length - 1 + first}, column ${columns + 1}`;
}
