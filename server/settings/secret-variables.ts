/** Reads a secret from its variable, or from the file that the same name with `_FILE` points to. */
import { whyUnreadable } from "../../lib/input/unreadable.ts";
import { isWellFormedToken } from "../access/tokens.ts";
import type { ReadFile } from "./config-file.ts";
import { commentsOf, nonBlankLines, withoutComments } from "./secret-lines.ts";
import { type Environment, variable } from "./sources.ts";

/** `source` is the variable that was set. */
export type GivenSecret = { readonly value: string; readonly source: string };

export type SecretVariables = {
  /** The token, or each token of its file. Empty if neither variable is set, or after a problem. */
  all(name: string): GivenSecret[];
  /**
   * A secret whose file has a single line besides comments. Spaces and quotes in that line are
   * kept, since a password may have them.
   */
  one(name: string): GivenSecret | null;
  /** The files that were read, or could not be. */
  readonly files: readonly string[];
};

/**
 * @param problems gets a sentence for each error. An empty file is one, so that a failed deployment
 *   cannot turn authentication off.
 */
export function createSecretVariables(
  environment: Environment,
  readFile: ReadFile,
  problems: string[],
  warnings: string[] = [],
): SecretVariables {
  const files: string[] = [];
  const read = (name: string, linesMax: number): GivenSecret[] => {
    const source = `${name}_FILE`;
    const value = variable(environment, name);
    const path = variable(environment, source);
    // Only a warning, since an entrypoint script may set the variable from its file.
    if (value !== null && path !== null)
      warnings.push(`${source} is ignored, because ${name} is set: unset one of them`);
    if (value !== null) return [{ value, source: name }];
    if (path === null) return [];
    files.push(path);
    const refuse = (problem: string) => {
      problems.push(problem);
      return [];
    };
    try {
      const all = nonBlankLines(readFile(path));
      const lines = withoutComments(all);
      // Earlier releases accepted such a line, so a client may be sending it.
      if (linesMax > 1 && commentsOf(all).some((line) => isWellFormedToken(line.trim())))
        warnings.push(
          `${source} ${path} has a line that begins with # and looks like a token. It is a comment, and is not accepted: put a space after the #, or put the line in quotes if it is a token`,
        );
      if (lines.length === 0)
        return refuse(
          `${source} ${path} is empty: write the secret into it, or unset the variable`,
        );
      if (lines.length > linesMax)
        return refuse(`${source} ${path} has ${lines.length} lines: it must have only the secret`);
      return lines.map((line) => ({ value: line, source }));
    } catch (error) {
      // The secret itself is a common mistake here, so the value is quoted only if it looks like a
      // path.
      const isPath = /[/\\]/.test(path) && !/^\w+:\/\/|^unix:/.test(path);
      return refuse(
        `${source}${isPath ? ` ${path}` : ", which must be the path of a file"}: ${whyUnreadable(error)}`,
      );
    }
  };
  return {
    all: (name) => read(name, Number.POSITIVE_INFINITY),
    one: (name) => read(name, 1)[0] ?? null,
    files,
  };
}
