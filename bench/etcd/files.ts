/** The JSON file of a comparison, and the charts beside it. */
import { mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { CommandError, messageOf } from "../../cli/exit.ts";
import { chartOf } from "./chart.ts";
import { killChartOf, lossChartOf } from "./loss-chart.ts";
import type { Results } from "./results.ts";

/** Replaces the file atomically, so that an interruption leaves the previous results. */
export function writeResults(file: string, results: Results): void {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(`${file}.new`, `${JSON.stringify(results)}\n`);
  renameSync(`${file}.new`, file);
}

/** @throws CommandError */
export function readResults(file: string): Results {
  try {
    const results = JSON.parse(readFileSync(file, "utf8")) as Results | null;
    const lists = [results?.runs, results?.roundTrips, results?.incidents];
    if (results?.format === 1 && results.warmUp && results.versions && lists.every(Array.isArray))
      return results;
    throw new Error("it was not written by this benchmark");
  } catch (error) {
    throw new CommandError(`cannot read results from ${file}: ${messageOf(error)}`);
  }
}

/** @returns the paths of the charts whose parts were measured */
export function writeCharts(resultsFile: string, results: Results): string[] {
  const charts = {
    ".svg": chartOf(results),
    "-loss.svg": lossChartOf(results),
    "-kill.svg": killChartOf(results),
  };
  return Object.entries(charts).flatMap(([ending, chart]) => {
    if (chart === null) return [];
    const file = resultsFile.replace(/\.json$/, ending);
    writeFileSync(file, chart);
    return [file];
  });
}
