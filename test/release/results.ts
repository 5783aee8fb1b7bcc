/** The results of the release's steps. They are kept in a file, and are valid only for the code that they were made with. */
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { repository } from "../support/doc-blocks.ts";

export type Result = {
  /** The runs without a violation, including those whose history the checker left undecided. A suite is one run. */
  readonly runs: number;
  readonly undecided: number;
  readonly skipped: number;
  readonly seconds: number;
  /** The command that failed. A failure stays until the code changes, or `--again` discards it. */
  readonly failed?: string;
};
/** `steps` has what the machine lacked for a step that could not run. */
export type Results = { readonly code: string; readonly steps: Readonly<Record<string, Result | { readonly lacks: string }>> };

/** A change to these leaves the results valid. */
const NOT_SHIPPED = ["test", "docs", "spec", "bench", "examples", ".github", ".ci", "*.md"];

/** A hash of the files that are built or shipped, as they are in the working tree. */
export function codeId(): string {
  const words = ["ls-files", "-z", "--cached", "--others", "--exclude-standard", "--", ...NOT_SHIPPED.map((path) => `:!${path}`)];
  const hash = createHash("sha256");
  for (const name of execFileSync("git", words, { cwd: repository, encoding: "utf8" }).split("\0").filter(Boolean).sort())
    if (existsSync(join(repository, name))) hash.update(`${name}\0`).update(readFileSync(join(repository, name)));
  return hash.digest("hex").slice(0, 12);
}

export function readResults(file: string, code: string): Results {
  const stored: Results | null = existsSync(file) ? JSON.parse(readFileSync(file, "utf8")) : null;
  return stored?.code === code ? stored : { code, steps: {} };
}

/** Reads the file again first, because another call may be running other steps. Undefined removes the step's result. */
export function record(file: string, code: string, name: string, result: Results["steps"][string] | undefined): void {
  const { steps } = readResults(file, code);
  writeFileSync(file, `${JSON.stringify({ code, steps: { ...steps, [name]: result } }, null, 2)}\n`);
}

/** Adds what one command has printed. */
export function withOutput(
  before: Result,
  ran: { command: string; runs: number; isPassed: boolean; output: string; seconds: number },
): Result {
  const sum = (pattern: RegExp) =>
    [...ran.output.matchAll(pattern)].reduce((total, [, ...counts]) => total + Number(counts.find(Boolean)), 0);
  return {
    runs: before.runs + (ran.isPassed ? ran.runs : 0),
    undecided: before.undecided + sum(/undecided for (\d+) seeds|^ *(\d+) {2}runs with an undecided history$/gm),
    skipped: before.skipped + sum(/^\d+ passed, \d+ failed, (\d+) skipped$|^(?:#|ℹ) skipped (\d+)$/gm),
    seconds: before.seconds + Math.round(ran.seconds),
    ...(ran.isPassed ? {} : { failed: ran.command }),
  };
}
