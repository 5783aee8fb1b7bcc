import type { Counts } from "./counts.d.mts";
export type Suite = {
  readonly name: string;
  readonly files: readonly string[];
  readonly concurrency: number;
  readonly minutesMax: number;
  readonly patient?: boolean;
  readonly last?: boolean;
};
/** The suites of a run. `files` are paths below test/. */
export function planSuites(files: readonly string[]): Suite[];
/** The files of each process, as paths below test/. */
export function planProcesses(files: readonly string[]): string[][];
/** Selects the suite with the name `wanted`, or every file with `wanted` in its path if there is no such suite. */
export function selectSuites(suites: readonly Suite[], wanted: string | null): Suite[];
/** Counts the results in a file of test-reporter.mjs, which has one word on each line. */
export function readCounts(text: string): Counts;
