/**
 * Signs that the source of an import is incomplete, stale, or not the intended one. They are
 * warnings, or errors with `--strict-source`.
 */
import { quantity } from "../../lib/input/quantity.ts";
import { note } from "../output.ts";

type FolderCode =
  "skipped" | "notCheckedOut" | "ignored" | "gitFailed" | "lfsPointer" | "normalization";
type FileCode = "unverifiable" | "stale" | "otherCluster";
type ArgumentCode = "splitsName" | "doubledPrefix" | "optionAsPrefix";
export type Problem = {
  readonly code: FolderCode | FileCode | ArgumentCode;
  /** The entry of a folder, relative to that folder. */
  readonly path?: string;
  readonly message: string;
};

/**
 * An ignored folder such as `node_modules` must not bury the other warnings. The JSON summary has
 * all of them.
 */
const PRINTED_PER_CODE_MAX = 20;

export function noteProblems(problems: readonly Problem[]): void {
  for (const code of new Set(problems.map((problem) => problem.code))) {
    const alike = problems.filter((problem) => problem.code === code);
    for (const { message } of alike.slice(0, PRINTED_PER_CODE_MAX)) note(message);
    if (alike.length > PRINTED_PER_CODE_MAX)
      note(`  and ${alike.length - PRINTED_PER_CODE_MAX} more of this kind`);
  }
}

/** Why `--strict-source` refuses the import, or null if it does not. */
export function strictRefusal(
  problems: readonly Problem[],
  { strictSource }: { readonly strictSource?: boolean },
): string | null {
  const [first] = problems;
  if (strictSource !== true || first === undefined) return null;
  return `--strict-source found ${quantity(problems.length, "problem")}, so nothing was written or deleted. ${first.message}`;
}
