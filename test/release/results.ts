/** The results of the release's steps. They are kept in a file, and are valid only for the code that they were made with. */
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { buildSync } from "esbuild";
import { repository } from "../support/doc-blocks.ts";
import type { Step } from "./steps.ts";

export type Result = {
  /** The runs without a violation, including those whose history the checker left undecided. A suite is one run. */
  readonly runs: number;
  readonly undecided: number;
  readonly skipped: number;
  readonly seconds: number;
  /** The command that failed. A failure stays until the code changes, or `--again` discards it. */
  readonly failed?: string;
};
/** A step that could not run has what the machine lacked. */
export type Outcome = Result | { readonly lacks: string };
/** By the name of the step. `code` is the `codeId` that it ran with. */
export type Results = Readonly<Record<string, Outcome & { readonly code: string }>>;

/** A change to these leaves the results valid. */
const NOT_SHIPPED = ["test", "docs", "spec", "bench", "examples", ".github", ".ci", "*.md", "scripts/test/"];

/**
 * A hash of the tracked files that are built or shipped, as they are in the working tree. Of the simulator, only what `epoxy lab` imports
 * counts. The rest is test code.
 * @param program limits it to the dependencies' versions and the files that this program imports
 */
export function codeId(program?: string): string {
  const words = ["ls-files", "-z", "--", ...NOT_SHIPPED.map((path) => `:!${path}`)];
  const tracked = execFileSync("git", words, { cwd: repository, encoding: "utf8" }).split("\0").filter(Boolean).sort();
  const inCommand = new Set(importsOf("cli/main.ts"));
  const shipped = tracked.filter((name) => !name.startsWith("sim/") || inCommand.has(name));
  const used = new Set(program === undefined ? shipped : ["package-lock.json", ...importsOf(program)]);
  const hash = createHash("sha256");
  for (const name of shipped)
    if (used.has(name) && existsSync(join(repository, name))) hash.update(`${name}\0`).update(readFileSync(join(repository, name)));
  return hash.digest("hex").slice(0, 12);
}

function importsOf(program: string): string[] {
  const options = { bundle: true, packages: "external", platform: "node", format: "esm", write: false, metafile: true } as const;
  return Object.keys(buildSync({ ...options, absWorkingDir: repository, entryPoints: [program] }).metafile.inputs);
}

export function readResults(file: string): Results {
  return existsSync(file) ? JSON.parse(readFileSync(file, "utf8")) : {};
}

/** The results of these steps that were made with today's code. */
export function currentResults(file: string, steps: readonly Pick<Step, "name" | "program">[]): Results {
  const codes = new Map([...new Set(steps.map(({ program }) => program))].map((program) => [program, codeId(program)]));
  const stored = readResults(file);
  const current = steps.filter(({ name, program }) => stored[name]?.code === codes.get(program));
  return Object.fromEntries(current.map(({ name }) => [name, stored[name]]));
}

/** Reads the file again first, because another call may be running other steps. Undefined removes the step's result. */
export function record(file: string, name: string, result: Results[string] | undefined): void {
  writeResults(file, { ...readResults(file), [name]: result });
}

export function writeResults(file: string, results: Partial<Results>): void {
  writeFileSync(file, `${JSON.stringify(results, null, 2)}\n`);
}

/** Adds what one command has printed. */
export function withOutput(
  before: Result,
  ran: { command: string; runs: number; isPassed: boolean; output: string; seconds: number },
): Result {
  const sum = (pattern: RegExp) =>
    [...ran.output.matchAll(pattern)].reduce((total, [, ...counts]) => total + Number(counts.find(Boolean)), 0);
  // The last line of `npm test` includes the counts of the test runner, which it has printed before.
  const skipped = sum(/^\d+ passed, \d+ failed, (\d+) skipped$/gm) || sum(/^(?:#|ℹ) skipped (\d+)$/gm);
  // A fault campaign also exits with 0 if it was interrupted, or left out a case.
  const made = [...ran.output.matchAll(/^(?:from seed \d+: )?(\d+) runs, 0 (?:with violations,|failed; the report)/gm)].at(-1)?.[1];
  const isPassed = ran.isPassed && Number(made ?? Infinity) >= (ran.command.match(/--case /g)?.length ?? ran.runs);
  return {
    runs: before.runs + (isPassed ? ran.runs : 0),
    undecided: before.undecided + sum(/undecided for (\d+) seeds|^ *(\d+) {2}runs with an undecided history$/gm),
    skipped: before.skipped + skipped,
    seconds: before.seconds + Math.round(ran.seconds),
    ...(isPassed ? {} : { failed: ran.command }),
  };
}
