/** The tables of the part `disks`. */
import { median } from "../paired/rounds.ts";
import { type Percentile, seriesOf, titleOf } from "./figures.ts";
import { limitMs, regionNames, regionsOf } from "./network.ts";
import { nameOf, type Results, type Run, runsOf } from "./results.ts";
import { latencyCells, number, section, spread } from "./tables.ts";
import { onDisks, type Workload } from "./workloads.ts";

/** `results` has only the runs with one time of a sync. */
type Case = { readonly title: string; readonly workload: Workload; readonly results: Results };

const regions = regionsOf.three;
const percentiles: readonly Percentile[] = ["p50Ms", "p99Ms"];

export function diskSections(results: Results): (string | null)[] {
  // From the runs, so that a recorded file does not depend on today's choice of times.
  const timesMs = new Set(results.runs.flatMap(({ syncs }) => syncs?.configuredMs ?? []));
  const cases = onDisks.flatMap((workload) =>
    [...timesMs].map((ms) => ({
      title: `${workload.title}, syncs of ${ms} ms`,
      workload,
      results: { ...results, runs: results.runs.filter(({ syncs }) => syncs?.configuredMs === ms) },
    })),
  );
  return [latencies(cases), results.baseline === null ? null : changes(results, cases)];
}

/** The mean over the regions of the latency above the network's limit. */
function excessMs({ endpoints }: Run, percentile: Percentile): number {
  const each = regions.map(
    (region, index) => (endpoints[index]?.[percentile] ?? Number.NaN) - limitMs(regions, region),
  );
  return each.reduce((sum, ms) => sum + ms) / each.length;
}

function latencies(cases: readonly Case[]): string | null {
  const rows = cases.flatMap(({ title, workload, results }) =>
    seriesOf(results, "disks", workload).map((series, index) => [
      index === 0 ? title : "",
      titleOf(results, series),
      ...latencyCells(series, regions),
      spread(
        series.runs.map((run) => excessMs(run, "p50Ms")),
        0,
      ),
      percentiles
        .map((each) => number(median(series.runs.flatMap(({ syncs }) => syncs?.[each] ?? [])), 1))
        .join("/"),
    ]),
  );
  const names = regions.map((region) => regionNames[region]);
  const head = ["workload", "store", ...names, "p50 above the limit", "measured sync"];
  const text = [
    "Each region and the measured sync have p50/p99 in ms.",
    "The time above the network's limit is the mean over the regions.",
  ].join(" ");
  return section("Slower disks in three regions", text, head, rows, 2);
}

function changes(all: Results, cases: readonly Case[]): string | null {
  const rows = cases.map(({ title, workload, results }) => [
    title,
    ...percentiles.map((each) =>
      spread(
        runsOf(results, "disks", workload, "epoxy").flatMap((run) =>
          runsOf(results, "disks", workload, "baseline")
            .filter(({ round }) => round === run.round)
            .map((baseline) => excessMs(run, each) - excessMs(baseline, each)),
        ),
        1,
      ),
    ),
  ]);
  const text = `The latency of Epoxy minus that of ${nameOf(all, "baseline")} in the same round, in ms, as the mean over the regions.`;
  return section("Slower disks, against the baseline", text, ["workload", "p50", "p99"], rows, 1);
}
