/**
 * The table of a release, from its records. A step has passed only if the newest run of each of its
 * commands has.
 */
import { quantity } from "../../lib/input/quantity.ts";
import type { RunRecord, Verdict } from "./records.ts";
import { commandsOf, type Step } from "./steps.ts";

export const PAGE = "docs/testing.md";
const HEADER = "| Step | What it tests | Result | Limit |";
const WORST_FIRST: readonly Verdict[] = [
  "failed",
  "interrupted",
  "incomplete",
  "not run",
  "passed",
];

/**
 * An attempt that did not finish says nothing about the code, so it does not replace one that did.
 */
export function newestRecord(
  records: readonly RunRecord[],
  command: string,
): RunRecord | undefined {
  const own = records.filter((record) => record.command === command);
  return (
    own.findLast(({ verdict }) => verdict !== "interrupted" && verdict !== "not run") ?? own.at(-1)
  );
}

export function worstVerdict(records: readonly (RunRecord | undefined)[]): Verdict {
  const verdicts = records.map((record) => record?.verdict ?? "not run");
  if (verdicts.includes("passed") && verdicts.includes("not run")) verdicts.push("incomplete");
  return WORST_FIRST.find((verdict) => verdicts.includes(verdict)) ?? "not run";
}

function countsOf(records: readonly RunRecord[]): string {
  const sums = new Map<string, number>();
  for (const { counts } of records)
    for (const [unit, count] of Object.entries(counts))
      sums.set(unit, (sums.get(unit) ?? 0) + count);
  return [...sums]
    .flatMap(([unit, count]) => (count === 0 ? [] : [`${count.toLocaleString("en-US")} ${unit}`]))
    .join(", ");
}

/**
 * The failures whose command has not passed on another commit since. A pass on the same commit is
 * only a retry, and one with other seeds is another test.
 */
export function unfixedFailures(records: readonly RunRecord[]): RunRecord[] {
  return records.filter(({ verdict, command, commit }) => {
    const newest = newestRecord(records, command);
    return verdict === "failed" && (newest.verdict !== "passed" || newest.commit === commit);
  });
}

function rowOf(step: Step, release: string, records: readonly RunRecord[]): string {
  const own = records.filter((record) => record.release === release && record.step === step.name);
  const newest = commandsOf(step, { release }).map(({ command }) => newestRecord(own, command));
  const ran = newest.filter((record) => record !== undefined && record.lacks === undefined);
  const lacks = newest.find((record) => record?.lacks !== undefined)?.lacks;
  const verdict = worstVerdict(newest);
  const details = [countsOf(ran), lacks && `the machine lacked ${lacks}`]
    .filter(Boolean)
    .join("; ");
  const { length } = unfixedFailures(own).filter((record) => !newest.includes(record));
  const result = [verdict === "passed" ? verdict : `**${verdict}**`, details]
    .filter(Boolean)
    .join(": ");
  const others = length === 0 ? "" : `; **failed** in ${quantity(length, "other run")}`;
  return `| \`${step.name}\` | ${step.what} | ${result}${others} | ${step.limit} |`;
}

export function tableOf(
  steps: readonly Step[],
  release: string,
  records: readonly RunRecord[],
): string {
  return [
    HEADER,
    "| --- | --- | --- | --- |",
    ...steps.map((step) => rowOf(step, release, records)),
  ].join("\n");
}

/** Replaces the table in the text of a page. */
export function withTable(page: string, table: string): string {
  const start = page.indexOf(HEADER);
  if (start < 0) throw new Error(`${PAGE} has no line "${HEADER}"`);
  return page.slice(0, start) + table + page.slice(page.indexOf("\n\n", start));
}
