/** The table of a release. Only a step that ran in full is shown as passed. */
import type { Outcome, Results } from "./results.ts";
import type { Step } from "./steps.ts";

export const HEADER = "| Step | What it tests | Result |";

const number = (count: number) => count.toLocaleString("en-US");

export function verdictOf(step: Step, result: Outcome | undefined): string {
  if (result === undefined) return "**not run**";
  if ("lacks" in result) return `**not run:** the machine lacks ${result.lacks}`;
  if (result.failed !== undefined) return `**failed:** \`${result.failed}\``;
  if ("runs" in step) {
    const undecided = result.undecided === 0 ? "" : `, ${number(result.undecided)} of them with an undecided history`;
    if (result.runs >= step.runs) return `passed: ${number(result.runs)} runs${undecided}`;
    return `**incomplete:** ${number(result.runs)} of ${number(step.runs)} runs without a violation${undecided}`;
  }
  if (result.skipped === 0) return "passed";
  return `${step.maySkip === true ? "passed," : "**incomplete:**"} ${result.skipped} skipped`;
}

export function tableOf(steps: readonly Step[], results: Results): string {
  const rows = steps.map((step) => `| \`${step.name}\` | ${step.what} | ${verdictOf(step, results[step.name])} |`);
  return [HEADER, "| --- | --- | --- |", ...rows].join("\n");
}

/** Replaces the table in the text of a page. */
export function withTable(page: string, table: string): string {
  const start = page.indexOf(HEADER);
  if (start < 0) throw new Error(`the page has no line "${HEADER}"`);
  return page.slice(0, start) + table + page.slice(page.indexOf("\n\n", start));
}
