/** Draws the write latency over time as an SVG while a region is lost: Epoxy beside etcd, for each fault. */
import { formatNumber } from "../paired/report.ts";
import { median } from "../paired/rounds.ts";
import { type Fault, faults, type KeyClass, keyClasses, keyTitles, type LossTiming, longestPauseMs } from "./loss.ts";
import { type LossRun, lossesOf, type Results } from "./results.ts";
import { rectangle, round, style, text } from "./svg.ts";

type Panel = { readonly title: string; readonly runs: readonly LossRun[]; readonly column: number; readonly row: number };

const width = 840;
const margin = 20;
const headerHeight = 86;
const panel = { width: 410, height: 232 };
/** The area of the curves within a panel. */
const plot = { left: 34, top: 48, width: 350, height: 150 };
const height = headerHeight + faults.length * panel.height + 22;
const titles: Record<Fault, string> = { partition: "a region is partitioned", kill: "a region is killed" };
const lineStyle = `
.fresh, .contended, .grid, .loss { fill: none; stroke-linejoin: round } .right { text-anchor: end }
.fresh { stroke: #0969da; stroke-width: 2.5 } .contended { stroke: #bc4c00; stroke-width: 2; stroke-dasharray: 5 3 }
.grid { stroke: #d8dee4 } .loss { stroke: #1f2328 }
@media (prefers-color-scheme: dark) {
  .fresh { stroke: #4493f8 } .contended { stroke: #ffa657 } .grid { stroke: #30363d } .loss { stroke: #e6edf3 }
}`;

/** @returns null if no loss was measured */
export function lossChartOf(results: Results): string | null {
  const panels = faults
    .flatMap((fault, row) => [
      { title: `Epoxy: ${titles[fault]}`, runs: lossesOf(results, fault, "epoxy"), column: 0, row },
      { title: `etcd: ${titles[fault]}, with the leader`, runs: lossesOf(results, fault, "etcd"), column: 1, row },
    ])
    .filter(({ runs }) => runs.length > 0);
  const first = panels[0]?.runs[0];
  if (first === undefined) return null;
  const highestMs = Math.max(1, ...panels.flatMap(({ runs }) => keyClasses.flatMap((keys) => curveMs(runs, keys))));
  const title = "Latency of writes in the two surviving regions when the third is lost";
  const description = panels.map((each) => `${each.title}. ${pausesOf(each.runs, keyTitles.contended)}.`).join(" ");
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
      text("left", margin + 130 * index + 32, 70, keyTitles[keys]),
    ]),
    ...panels.flatMap((each) => drawPanel(each, first.timing, Math.ceil(highestMs / 1_000))),
    text("", width / 2, height - 16, "when the write began, in seconds after the loss"),
    "</svg>\n",
  ].join("\n");
}

/** For each bucket, the median over the rounds of the slowest write at either survivor. */
function curveMs(runs: readonly LossRun[], keys: KeyClass): number[] {
  const timelines = runs.map(({ survivors }) => survivors.map((survivor) => survivor[keys].timelineMs));
  return (timelines[0]?.[0] ?? []).map((_, bucket) => median(timelines.map((both) => Math.max(...both.map((each) => each[bucket] ?? 0)))));
}

function pausesOf(runs: readonly LossRun[], contendedTitle: string): string {
  const [fresh, contended] = keyClasses.map((keys) => formatNumber(median(runs.map((run) => longestPauseMs(run, keys))) / 1_000, 2));
  return `Longest pause: ${fresh} s for fresh keys, ${contended} s for ${contendedTitle}`;
}

function drawPanel({ title, runs, column, row }: Panel, { beforeMs, afterMs, bucketMs }: LossTiming, highestSeconds: number): string[] {
  const [left, top] = [margin + column * panel.width, headerHeight + row * panel.height];
  const xOf = (ms: number) => round(left + plot.left + (plot.width * (ms + beforeMs)) / (beforeMs + afterMs));
  const yOf = (ms: number) => round(top + plot.top + plot.height * (1 - ms / (1_000 * highestSeconds)));
  const curves = keyClasses.map((keys) => {
    const points = curveMs(runs, keys).flatMap((ms, bucket) =>
      ms === 0 ? [] : [`${xOf((bucket + 0.5) * bucketMs - beforeMs)},${yOf(ms)}`],
    );
    return `<polyline class="${keys}" points="${points.join(" ")}"/>`;
  });
  return [
    text("left name", left, top + 14, title),
    text("left", left, top + 32, pausesOf(runs, "the others")),
    ...ticksOf(highestSeconds).flatMap((seconds) => [
      `<path class="grid" d="M${xOf(-beforeMs)} ${yOf(1_000 * seconds)}h${plot.width}"/>`,
      text("right small", xOf(-beforeMs) - 6, yOf(1_000 * seconds) + 4, `${seconds} s`),
    ]),
    ...ticksOf(afterMs / 1_000).map((seconds) => text("small", xOf(1_000 * seconds), yOf(0) + 16, seconds === 0 ? "loss" : `${seconds}`)),
    `<path class="loss" d="M${xOf(0)} ${top + plot.top}v${plot.height + 4}"/>`,
    ...curves,
  ];
}

/** At most seven whole seconds, from 0. */
function ticksOf(highestSeconds: number): number[] {
  const step = Math.ceil(highestSeconds / 6);
  return Array.from({ length: Math.floor(highestSeconds / step) + 1 }, (_, index) => index * step);
}
