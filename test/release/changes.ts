/** Whether a commit still describes the working tree. */
import { execFileSync, spawnSync } from "node:child_process";
import { repository } from "../support/doc-blocks.ts";
import { PAGE } from "./table.ts";

export const git = (...words: string[]) =>
  execFileSync("git", words, { cwd: repository, encoding: "utf8", stdio: "pipe" }).trimEnd();

/** Whether git would report a new file in this folder. Outside the repository it exits with 128. */
export const countsAsChange = (folder: string): boolean =>
  spawnSync("git", ["check-ignore", `${folder}/file`], { cwd: repository }).status === 1;

/** The files of the working tree that differ from a commit, apart from the page with the table. */
export function changedSince(commit: string): string[] {
  const files = `${git("diff", "--name-only", "--no-renames", commit, "--")}\n${git("ls-files", "--others", "--exclude-standard")}`;
  return files.split("\n").filter((file) => !["", PAGE].includes(file));
}
