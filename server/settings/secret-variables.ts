/** Reads a secret from its variable, or from the file that the same name with `_FILE` points to. */
import { whyUnreadable } from "../../lib/input/unreadable.ts";
import { unwrapped } from "../../lib/input/unwrapped.ts";
import { isWellFormedToken } from "../access/tokens.ts";
import type { ReadFile } from "./config-file.ts";
import { commentsOf, nonBlankLines, withoutComments } from "./secret-lines.ts";
import { type Environment, variable } from "./sources.ts";
import { SECRETS } from "./unknown-variables.ts";

/** `source` is the variable that was set. */
export type GivenSecret = { readonly value: string; readonly source: string };

export type SecretVariables = {
  /** Each line with a token. Empty if neither variable is set, or after a problem. */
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
    const given = value === null ? [] : linesMax === 1 ? [value] : tokenLinesOf(environment[name]);
    if (path === null) return given.map((line) => ({ value: line, source: name }));
    files.push(path);
    const refuse = (problem: string) => {
      problems.push(problem);
      return [];
    };
    try {
      const all = nonBlankLines(readFile(path));
      const lines = withoutComments(all);
      // A client may be sending it.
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
      // Spaces and quotes are part of a password, but not of a token.
      const isSame = linesMax === 1 ? value === lines[0] : areSameSecrets(given, lines);
      if (value !== null && !isSame) return refuse(differsFromFile(name, path));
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

/**
 * A variable takes the text of a token file. It keeps its quotes, which a client may send. If it
 * has only comments, it is one invalid token, since no token at all would open the API.
 */
function tokenLinesOf(text = ""): string[] {
  const lines = text.split(/[\r\n]+/).filter((line) => line.trim() !== "");
  return commentsOf(lines).length === lines.length ? [text] : withoutComments(lines);
}

export function areSameSecrets(a: readonly string[], b: readonly string[]): boolean {
  return a.map(unwrapped).join("\n") === b.map(unwrapped).join("\n");
}

export function differsFromFile(name: string, path: string): string {
  return `${name} differs from ${name}_FILE ${path}: unset one of them`;
}

/**
 * The environment of a process that has started. An entrypoint script may have set a secret's
 * variable from its file. The two were equal at the start, and only the file follows a rotation.
 */
export function withoutCopiedSecrets(environment: Environment): Environment {
  const copies = [...SECRETS.map((name) => `EPOXY_${name}`), "TEMPORAL_API_KEY"]
    .filter((name) => variable(environment, `${name}_FILE`) !== null)
    .flatMap((name) => (name === "EPOXY_PEER_SECRET" ? [name, `${name}_PREVIOUS`] : name));
  return Object.fromEntries(Object.entries(environment).filter(([name]) => !copies.includes(name)));
}
