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
 * `not run: WHY` (its syntax is checked), `on MACHINE` (the release step `guides` runs it there).
 * A fence `text output` holds what the block before it prints.
 */
export type Block = {
  readonly page: string;
  readonly line: number;
  readonly language: string;
  readonly how: "run" | "stays up" | "not run" | "output";
  /** The words after `on`, for a block that runs on a machine. */
  readonly where: string | null;
  readonly text: string;
  /** The text of the next fence, if that is `text output`. */
  readonly output: string | null;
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

/** Every page of the repository, including those for contributors. */
export const allPages: readonly string[] = pagesUnder("");

function pagesUnder(folder: string): string[] {
  return readdirSync(`${repository}/${folder}`, { withFileTypes: true }).flatMap((entry) => {
    const path = `${folder}${entry.name}`;
    if (!entry.isDirectory()) return path.endsWith(".md") ? [path] : [];
    return /^(\.|node_modules$|dist\b|results$)/.test(entry.name) ? [] : pagesUnder(`${path}/`);
  });
}

/**
 * @throws Error when a fence has an unknown word after its language, or leaves out why it is not
 *   run
 */
export function blocksOf(page: string): Block[] {
  const source = textOf(page);
  const fences = [...source.matchAll(/^```(\w+)(.*)\n([\s\S]*?)^```$/gm)];
  return fences.map((found, index) => {
    const [, language = "", words = "", text = ""] = found;
    const line = source.slice(0, found.index).split("\n").length;
    const where = /^ on (.+)$/.exec(words)?.[1] ?? null;
    const next = fences[index + 1];
    return {
      page,
      line,
      language,
      how: where === null ? howOf(words.trim(), `${page}:${line}`) : "not run",
      where,
      text,
      output: next?.[2] === " output" ? (next[3] as string) : null,
    };
  });
}

function howOf(words: string, where: string): Block["how"] {
  if (words === "") return "run";
  if (words === "stays up" || words === "output") return words;
  if (/^not run: \S/.test(words)) return "not run";
  throw new Error(
    `${where}: a fence says nothing, "stays up", "output", "on MACHINE" or "not run: WHY" after its language, not "${words}"`,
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

/** Compares a program's output with its `=>` comments, in which `…` stands for any text. */
export function checkOutput(page: string, text: string, stdout: string): void {
  const expected = [...text.matchAll(/(?:\/\/|#) => (.*)$/gm)].map(([, line]) => line as string);
  const pattern = literal(expected.join("\n").trim()).replaceAll("…", "[\\s\\S]*");
  assert.match(stdout.trim(), new RegExp(`^${pattern}$`), `${page}: ${stdout}`);
}

/**
 * Compares what the commands of a shell block have printed with its `text output`, if it has one.
 * The output of each command begins on a new line. `…` stands for any part of a line or, on a line
 * of its own, for any lines. Two spaces separate the columns of a table, which has tabs in a pipe.
 */
export function checkPrinted({ page, line, output }: Block, outputs: readonly string[]): void {
  if (output === null) return;
  const printed = outputs
    .map((each) => each.trim().replaceAll("\r\n", "\n"))
    .filter((each) => each !== "")
    .join("\n");
  const lines = literal(output.trim())
    .split("\n")
    .map((each) =>
      each === "…" ? "[\\s\\S]*" : each.replaceAll("…", ".*").replaceAll(/ {2,}/g, "(?: {2,}|\\t)"),
    );
  const message = `${page}:${line} printed\n${printed}\ninstead of\n${output}`;
  assert.match(printed, new RegExp(`^${lines.join("\n")}$`), message);
}

function literal(text: string): string {
  return text.replaceAll(/[.*+?^${}()|[\]\\]/g, "\\$&");
}
