// Hands the counts of a test program to `npm run test:release`, which records them.
import { writeFileSync } from "node:fs";

/**
 * By their unit. The first is the figure of the run, such as `runs`, and the others limit it, such
 * as `undecided`. A run that has anything `skipped` is incomplete.
 *
 * @typedef {Readonly<Record<string, number>>} Counts
 */

export const countsVariable = "EPOXY_TEST_COUNTS";
const file = process.env[countsVariable];
// The programs that this one starts must not report in its place.
delete process.env[countsVariable];

/** @param {Counts} counts */
export function reportCounts(counts) {
  if (file !== undefined) writeFileSync(file, JSON.stringify(counts));
}
