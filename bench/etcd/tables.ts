/** The columns, cells and sections of the report's Markdown tables. */
import type { Region } from "../../cli/dev/wan.ts";
import { formatNumber, formatSpread } from "../paired/report.ts";
import { latencyMs, type Series } from "./figures.ts";
import { type CandidateId, nameOf, type Results } from "./results.ts";

type Row = readonly string[];

const absent = "not measured";

/** The earlier build is first. */
export function buildsOf({ baseline }: Results): CandidateId[] {
  return baseline === null ? ["epoxy"] : ["baseline", "epoxy"];
}

export function namesOf(results: Results, candidates: readonly CandidateId[]): string[] {
  return candidates.map((candidate) => nameOf(results, candidate));
}

export function spread(values: readonly number[], digits: number): string {
  return values.length > 1 ? formatSpread(values, digits) : number(values[0] ?? Number.NaN, digits);
}

export function number(value: number, digits: number): string {
  return Number.isFinite(value) ? formatNumber(value, digits) : absent;
}

/** "p50/p99" in ms for each region. */
export function latencyCells(series: Series, regions: readonly Region[], digits = 0): string[] {
  return regions.map((_, region) =>
    (["p50Ms", "p99Ms"] as const)
      .map((each) => formatNumber(latencyMs(series, region, each), digits))
      .join("/"),
  );
}

/** @param textColumns the leading columns, which are aligned left  @returns null without rows */
export function section(
  title: string,
  text: string,
  head: Row,
  rows: readonly Row[],
  textColumns: number,
): string | null {
  if (rows.length === 0) return null;
  const rule = head.map((_, column) => (column < textColumns ? "---" : "---:"));
  const table = [head, rule, ...rows].map((cells) => `| ${cells.join(" | ")} |`).join("\n");
  return [`### ${title}`, text, table].filter((block) => block !== "").join("\n\n");
}
