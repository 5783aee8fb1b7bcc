/**
 * Extracts the code from documents: their fenced blocks and their inline code spans. Also checks
 * the output that they promise.
 */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

/**
 * The words after the language of a fence say what the tests do with the block:
 * nothing (it is run), `stays up` (its commands are started and run beside what follows),
 * `not run: WHY` (its syntax is checked), `on MACHINE` (`npm run test:guide` runs it there).
 */
export type Block = {
  readonly page: string;
  readonly line: number;
  readonly language: string;
  readonly how: "run" | "stays up" | "not run";
  /** The words after `on`, for a block that runs on a machine. */
  readonly where: string | null;
  readonly text: string;
};

export const repository = fileURLToPath(new URL("../..", import.meta.url));

export const textOf = (page: string): string => readFileSync(`${repository}/${page}`, "utf8");

/** Every page under docs/, at any depth, as a path from the repository's root. */
export const docPages: readonly string[] = readdirSync(`${repository}/docs`, {
  recursive: true,
  encoding: "utf8",
})
  .filter((name) => name.endsWith(".md"))
  .map((name) => `docs/${name}`)
  .sort();

/**
 * @throws Error when a fence has an unknown word after its language, or leaves out why it is not
 *   run
 */
export function blocksOf(page: string): Block[] {
  return [...textOf(page).matchAll(/^```(\w+)(.*)\n([\s\S]*?)^```$/gm)].map((found) => {
    const [, language = "", words = "", text = ""] = found;
    const line = textOf(page).slice(0, found.index).split("\n").length;
    const where = /^ on (.+)$/.exec(words)?.[1] ?? null;
    return {
      page,
      line,
      language,
      how: where === null ? howOf(words.trim(), `${page}:${line}`) : "not run",
      where,
      text,
    };
  });
}

function howOf(words: string, where: string): Block["how"] {
  if (words === "") return "run";
  if (words === "stays up") return "stays up";
  if (/^not run: \S/.test(words)) return "not run";
  throw new Error(
    `${where}: a fence says nothing, "stays up", "on MACHINE" or "not run: WHY" after its language, not "${words}"`,
  );
}

/** Code in sentences and tables. */
export function spansOf(page: string): string[] {
  const prose = textOf(page).replaceAll(/^```[\s\S]*?^```$/gm, "");
  return [...prose.matchAll(/`([^`\n]+)`/g)].map(([, code]) =>
    (code as string).replaceAll("\\|", "|"),
  );
}

/**
 * The simple commands of a line of shell, as words: no comments, variables before a command or
 * redirections.
 */
export function commandsOf(line: string): string[][] {
  const tokens =
    line.match(
      /(?:"[^"]*"|'[^']*'|\\.|[^\s"'\\|&;<>()#]|(?<=\S)#)+|\|\||&&|[|&;()]|[<>]+\s*\S+|#.*/g,
    ) ?? [];
  const commands: string[][] = [[]];
  for (const token of tokens) {
    if (token.startsWith("#")) break;
    if (/^[<>]/.test(token)) continue;
    if (/^(\|\||&&|[|&;()])$/.test(token)) commands.push([]);
    else commands.at(-1)?.push(token.replaceAll(/"([^"]*)"|'([^']*)'|\\(.)/g, "$1$2$3"));
  }
  return commands
    .map((words) => words.slice(words.findIndex((word) => !/^[A-Z_]+=/.test(word))))
    .filter((words) => words.length > 0);
}

/** Compares a program's output with its `=>` comments. */
export function checkOutput(page: string, text: string, stdout: string): void {
  const expected = [...text.matchAll(/(?:\/\/|#) => (.*)$/gm)].map(([, line]) => line as string);
  assert.match(stdout.trim(), patternOf(expected.join("\n")), `${page}: ${stdout}`);
}

export function patternOf(expected: string): RegExp {
  const parts = expected.trim().split("…");
  return new RegExp(
    `^${parts.map((part) => part.replaceAll(/[.*+?^${}()|[\]\\]/g, "\\$&")).join("[\\s\\S]*")}$`,
  );
}
