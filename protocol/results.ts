/** The size of results, for the limits on them. Every replica must compute the same number. */
import type { CommandResult, EntryOutcome } from "./types.ts";

/**
 * The entry was not executed, because its results would have been too large. No other outcome has
 * an empty list of results.
 */
export const TOO_LARGE: EntryOutcome = { kind: "results", results: [] };

export function isTooLarge(outcome: EntryOutcome): boolean {
  return outcome.kind === "results" && outcome.results.length === 0;
}

/** The most bytes that one result takes in addition to its value. */
export const RESULT_BYTES = 16;

export function outcomeBytes(outcome: EntryOutcome): number {
  return outcome.kind === "results" ? resultsBytes(outcome.results) : 0;
}

function resultsBytes(results: readonly CommandResult[]): number {
  return results.reduce((sum, result) => sum + RESULT_BYTES + contentBytes(result), 0);
}

function contentBytes(result: CommandResult): number {
  switch (result.kind) {
    case "txn":
      return resultsBytes(result.results);
    case "value":
    case "leasedValue":
      return result.value?.length ?? 0;
    case "expectedValueDoesNotMatch":
    case "checkFailed":
      return result.current?.length ?? 0;
    default:
      return 0;
  }
}
