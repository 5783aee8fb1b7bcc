/**
 * Draws the write latency over time as an SVG, with a row for each fault: Epoxy beside etcd with
 * the fault at its leader and at a follower.
 */
import { round } from "../../sim/lab/svg.ts";
import { formatNumber } from "../paired/report.ts";
import { median } from "../paired/rounds.ts";
import {
  type Fault,
  faults,
  type KeyClass,
  keyClasses,
  type LossTiming,
  slowDisk,
  worstMs,
} from "./loss.ts";
import { type LossRun, lossesOf, type Results } from "./results.ts";
import { rectangle, style, text } from "./svg.ts";

type Panel = {
  readonly title: string;
  readonly runs: readonly LossRun[];
  readonly column: number;
  readonly top: number;
  readonly plotHeight: number;
};
type RowLayout = { readonly nameHeight: number; readonly plotHeight: number };

const width = 840;
const margin = 20;
const headerHeight = 106;
const panelWidth = 270;
const namedRow: RowLayout = { nameHeight: 28, plotHeight: 90 };
/** The chart's title names the fault of a single row. */
const singleRow: RowLayout = { nameHeight: 0, plotHeight: 140 };
/** The area of the curves within a panel. */
const plot = { left: 34, top: 28, width: 216, bottom: 24 };
/** The axis is logarithmic, so that it resolves both a round trip and an election. */
const axis = { lowestMs: 50, highestMs: 10_000, ticksMs: [100, 1_000, 10_000] };
const columns = [
  { subject: "epoxy", name: "Epoxy" },
  { subject: "etcd", name: "etcd, fault at the leader" },
  { subject: "follower", name: "etcd, fault at a follower" },
] as const;
const titles: Record<Fault, string> = {
  kill: "The region is killed",
  partition: "The region is partitioned",
  "slow disk": `Its disk takes ${slowDisk.syncMs} ms to sync`,
  "cut link": "One of its two links is cut",
};
const legend: Record<KeyClass, string> = {
  fresh: "fresh keys",
  contended: "a shared key, which all three regions write",
};
const lineStyle = `
.fresh, .contended, .grid, .loss { fill: none; stroke-linejoin: round } .right { text-anchor: end }
.fresh { stroke: #0969da; stroke-width: 2.5 } .contended { stroke: #bc4c00; stroke-width: 2; stroke-dasharray: 5 3 }
.grid { stroke: #d8dee4 } .loss { stroke: #1f2328 }
@media (prefers-color-scheme: dark) {
  .fresh { stroke: #4493f8 } .contended { stroke: #ffa657 } .grid { stroke: #30363d } .loss { stroke: #e6edf3 }
}`;

/** @returns null if no loss was measured */
export function lossChartOf(results: Results): string | null {
  const rows = faults
    .filter((fault) => results.losses?.some((run) => run.fault === fault))
    .reverse();
  return drawRows(results, rows, "has a fault", namedRow);
}

/**
 * Only the row of the killed region, for the README.
 * @returns null if that fault was not measured
 */
export function killChartOf(results: Results): string | null {
  return drawRows(results, ["kill"], "is killed", singleRow);
}

function drawRows(
  results: Results,
  rows: readonly Fault[],
  event: string,
  layout: RowLayout,
): string | null {
  const rowHeight = layout.nameHeight + plot.top + layout.plotHeight + plot.bottom;
  const panels = rows
    .flatMap((fault, row) =>
      columns.map(({ subject, name }, column) => ({
        title: `${titles[fault]} (${name})`,
        runs: lossesOf(results, fault, subject),
        column,
        top: headerHeight + row * rowHeight + layout.nameHeight,
        plotHeight: layout.plotHeight,
      })),
    )
    .filter(({ runs }) => runs.length > 0);
  const first = panels[0]?.runs[0];
  if (first === undefined) return null;
  const height = headerHeight + rows.length * rowHeight + 30;
  const title = `Latency of writes in two healthy regions when the third ${event}`;
  const description = panels.map((each) => `${each.title}. ${captionOf(each.runs)}.`).join(" ");
  const method = [
    `The slowest write that began in each ${first.timing.bucketMs} ms, with its retries; median of the rounds.`,
    `etcd's election timeout is ${formatNumber(first.electionTimeoutMs)} ms.`,
  ].join(" ");
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}" role="img">`,
    `<title>${title}</title>`,
    `<desc>${description}</desc>`,
    `<style>${style}${lineStyle}\n</style>`,
    rectangle("page", 0, 0, width, height),
    text("left title", margin, 26, title),
    text("left", margin, 47, method),
    ...keyClasses.flatMap((keys, index) => [
      `<path class="${keys}" d="M${margin + 130 * index} 66h26"/>`,
      text("left", margin + 130 * index + 32, 70, legend[keys]),
    ]),
    ...columns.map(({ name }, column) =>
      text(
        "title",
        margin + column * panelWidth + plot.left + plot.width / 2,
        headerHeight - 6,
        name,
      ),
    ),
    ...(layout.nameHeight === 0 ? [] : rows).map((fault, row) =>
      text("left name", margin, headerHeight + row * rowHeight + 22, titles[fault]),
    ),
    ...panels.flatMap((each) => drawPanel(each, first.timing)),
    text(
      "",
      width / 2,
      height - 12,
      "When the write began, in seconds after the fault. Latency is on a logarithmic scale.",
    ),
    "</svg>\n",
  ].join("\n");
}

/** For each bucket, the median over the rounds of the slowest write at either survivor. */
function curveMs(runs: readonly LossRun[], keys: KeyClass): number[] {
  const timelines = runs.map(({ survivors }) =>
    survivors.map((survivor) => survivor[keys].timelineMs),
  );
  return (timelines[0]?.[0] ?? []).map((_, bucket) =>
    median(timelines.map((both) => Math.max(...both.map((each) => each[bucket] ?? 0)))),
  );
}

function captionOf(runs: readonly LossRun[]): string {
  const [fresh, shared] = keyClasses.map((keys) =>
    formatNumber(median(runs.map((run) => worstMs(run, keys, "slowestMs"))) / 1_000, 2),
  );
  return `Slowest: ${fresh} s fresh, ${shared} s shared`;
}

function heightShare(ms: number): number {
  return Math.min(
    1,
    Math.max(0, Math.log(ms / axis.lowestMs) / Math.log(axis.highestMs / axis.lowestMs)),
  );
}

function drawPanel(
  { runs, column, top, plotHeight }: Panel,
  { beforeMs, afterMs, bucketMs }: LossTiming,
): string[] {
  const left = margin + column * panelWidth;
  const xOf = (ms: number) =>
    round(left + plot.left + (plot.width * (ms + beforeMs)) / (beforeMs + afterMs));
  const yOf = (ms: number) => round(top + plot.top + plotHeight * (1 - heightShare(ms)));
  const curves = keyClasses.map((keys) => {
    const points = curveMs(runs, keys).flatMap((ms, bucket) =>
      ms === 0 ? [] : [`${xOf((bucket + 0.5) * bucketMs - beforeMs)},${yOf(ms)}`],
    );
    return `<polyline class="${keys}" points="${points.join(" ")}"/>`;
  });
  return [
    text("left small", left + plot.left, top + 14, captionOf(runs)),
    ...axis.ticksMs.flatMap((ms) => [
      `<path class="grid" d="M${xOf(-beforeMs)} ${yOf(ms)}h${plot.width}"/>`,
      text("right small", xOf(-beforeMs) - 6, yOf(ms) + 4, `${ms / 1_000} s`),
    ]),
    ...ticksOf(afterMs / 1_000).map((seconds) =>
      text("small", xOf(1_000 * seconds), yOf(0) + 16, seconds === 0 ? "fault" : `${seconds}`),
    ),
    `<path class="loss" d="M${xOf(0)} ${top + plot.top}v${plotHeight + 4}"/>`,
    ...curves,
  ];
}

/** At most seven whole seconds, from 0. */
function ticksOf(highestSeconds: number): number[] {
  const step = Math.ceil(highestSeconds / 6);
  return Array.from({ length: Math.floor(highestSeconds / step) + 1 }, (_, index) => index * step);
}
