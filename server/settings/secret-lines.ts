/** The format of a file of secrets: one secret per line, with blank lines and comments. */
import { decodeText } from "../../lib/input/decode.ts";
import { InputError } from "../../lib/input/input-error.ts";

/** The secrets of a file, without their line ends. @throws InputError */
export function secretLinesOf(bytes: Uint8Array): string[] {
  return withoutComments(nonBlankLines(bytes));
}

/** The lines that are not blank, comments included. @throws InputError */
export function nonBlankLines(bytes: Uint8Array): string[] {
  return decodeText(bytes)
    .split(/[\r\n]+/)
    .filter((line) => line.trim() !== "");
}

/** A file's only line is never a comment, since a generated password may begin with `#`. */
export function commentsOf(lines: readonly string[]): string[] {
  return lines.length === 1 ? [] : lines.filter((line) => line.trimStart().startsWith("#"));
}

/** @throws InputError if there are only comments */
export function withoutComments(lines: readonly string[]): string[] {
  const comments = new Set(commentsOf(lines));
  const secrets = lines.filter((line) => !comments.has(line));
  if (secrets.length === 0 && comments.size > 0)
    throw new InputError(
      "every line begins with #, so it has only comments: a secret that begins with # must be the only line",
    );
  return secrets;
}

/**
 * Whether an attribute stands where the token belongs, as after a line break or an unset variable.
 * Anyone could guess such a token. A line that begins like a numeric attribute is still a token
 * if what follows is long enough to be a secret.
 */
export function lacksToken(line: string): boolean {
  return /^[\s"']*(name=|idempotencyNamespace=|(watchers(Max)?|writeBytesPerSecond)=(?!\S{16}))/i.test(
    line,
  );
}

type TokenLine = {
  readonly token: string;
  readonly name?: string;
  readonly idempotencyNamespace?: string;
  /** NaN if it is not a whole number. */
  readonly watchers?: number;
  readonly writeBytesPerSecond?: number;
};

/**
 * Parses `TOKEN name=NAME idempotencyNamespace=NAMESPACE watchers=N writeBytesPerSecond=N`. Any
 * other line is returned whole, and its spaces make it an invalid token.
 */
export function parseTokenLine(line: string): TokenLine {
  const [token = "", ...words] = line.trim().split(/[ \t]+/);
  const pairs = words
    .filter((word) => /^(name|idempotencyNamespace|watchers|writeBytesPerSecond)=[^=]*$/.test(word))
    .map((word) => word.split("="))
    .map(([name, text = ""]) => [
      name,
      name === "watchers" || name === "writeBytesPerSecond" ? wholeNumberOf(text) : text,
    ]);
  const attributes = Object.fromEntries(pairs);
  return Object.keys(attributes).length === words.length
    ? { token, ...attributes }
    : { token: line };
}

function wholeNumberOf(text: string): number {
  return /^\d+$/.test(text) ? Number(text) : Number.NaN;
}
