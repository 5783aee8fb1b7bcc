/** Which changes since a run can affect its result. */
import { execFileSync } from "node:child_process";
import { dirname } from "node:path";
import { buildSync } from "esbuild";
import { repository } from "../support/doc-blocks.ts";
import { RECORDS } from "./records.ts";
import type { Step } from "./steps.ts";
import { PAGE } from "./table.ts";

/** No process of a cluster loads these, so they affect only the programs that import them. */
const TOOLING = /^(test|bench|sim|examples|spec|docs|\.github|\.ci)\/|\.md$|^(biome|knip)\.json$/;
/**
 * Recorded figures. Tests read them, but a benchmark does not read them merely because they are in
 * its folder.
 */
const RESULTS = "bench/results/";

export const git = (...words: string[]) =>
  execFileSync("git", words, { cwd: repository, encoding: "utf8", stdio: "pipe" }).trimEnd();

/**
 * The files of the working tree that differ from a commit, apart from the two that a run writes.
 */
export function changedSince(commit: string): string[] {
  const files = `${git("diff", "--name-only", "--no-renames", commit, "--")}\n${git("ls-files", "--others", "--exclude-standard")}`;
  return files.split("\n").filter((file) => !["", RECORDS, PAGE].includes(file));
}

export function affecting(
  { program, isInMemory, reads = [] }: Pick<Step, "program" | "isInMemory" | "reads">,
  files: readonly string[],
) {
  if (files.length === 0) return [];
  const imported = new Set([
    "package-lock.json",
    ...(program === undefined ? [] : importsOf(program)),
  ]);
  // A program also starts and reads files of its own folder.
  const prefixes = [
    ...reads,
    ...(isInMemory
      ? []
      : program === undefined
        ? ["test/", "sim/", "bench/", "examples/"]
        : [`${dirname(program)}/`]),
  ];
  const isLoaded = (file: string) =>
    !file.endsWith(".md") && (program === undefined || !file.startsWith(RESULTS));
  const isRead = (file: string) =>
    reads.includes(file) || (isLoaded(file) && prefixes.some((prefix) => file.startsWith(prefix)));
  return files.filter(
    (file) => imported.has(file) || isRead(file) || !(isInMemory || TOOLING.test(file)),
  );
}

function importsOf(program: string): string[] {
  const options = {
    bundle: true,
    packages: "external",
    platform: "node",
    format: "esm",
    write: false,
    metafile: true,
  } as const;
  return Object.keys(
    buildSync({ ...options, absWorkingDir: repository, entryPoints: [program], logLevel: "silent" })
      .metafile.inputs,
  );
}
