/**
 * Draws the write latency in each region as an SVG: Epoxy, etcd with its leader in each region, and
 * the network's limit.
 */

import type { Region } from "../../cli/dev/wan.ts";
import { round } from "../../sim/lab/svg.ts";
import { latencyMs, type Series, seriesOf } from "./figures.ts";
import { limitMs, type RegionPart, regionNames, regionParts, regionsOf } from "./network.ts";
import type { Results } from "./results.ts";
import { rectangle, style, text } from "./svg.ts";
import { acrossRegions } from "./workloads.ts";

type Panel = { readonly part: RegionPart; readonly series: readonly Series[] };

const width = 840;
const margin = 20;
const headerHeight = 64;
const panelHeight = 250;
/** The heights in a panel of the tallest bar, and of the title and the value above it. */
const barHeightMax = 150;
const barTop = 44;
const barWidthMax = 48;

/** @returns null if no regions were measured */
export function chartOf(results: Results): string | null {
  const panels = regionParts
    .map((part) => ({
      part,
      series: seriesOf(results, part, acrossRegions.single).filter(
        ({ candidate }) => candidate !== "baseline",
      ),
    }))
    .filter(({ series }) => series.length > 0);
  if (panels.length === 0) return null;
  const height = headerHeight + panels.length * panelHeight;
  const title = "Latency of a durable write in ms (p50, one client in each region)";
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}" role="img">`,
    `<title>${title}</title>`,
    `<style>${style}\n</style>`,
    rectangle("page", 0, 0, width, height),
    text("left title", margin, 26, title),
    ...legend(50),
    ...panels.flatMap((panel, index) => drawPanel(panel, headerHeight + index * panelHeight)),
    "</svg>\n",
  ].join("\n");
}

function legend(y: number): string[] {
  return [
    rectangle("epoxy", margin, y - 10, 12, 12),
    text("left", margin + 18, y, "Epoxy"),
    rectangle("etcd", 100, y - 10, 12, 12),
    text("left", 118, y, "etcd, with its leader in the region below the bar"),
    limitLine(440, 466, y - 4),
    text("left", 472, y, "the network's limit: a round trip to the nearest quorum"),
  ];
}

function drawPanel({ part, series }: Panel, top: number): string[] {
  const regions: readonly Region[] = regionsOf[part];
  const highestMs = Math.max(
    ...regions.flatMap((_, region) => series.map((each) => latencyMs(each, region, "p50Ms"))),
  );
  const bottom = top + barTop + barHeightMax;
  const yOf = (ms: number) => bottom - (barHeightMax * ms) / highestMs;
  const groupWidth = (width - 2 * margin) / regions.length;
  const barWidth = Math.min(barWidthMax, (groupWidth - 16) / series.length);
  const groups = regions.flatMap((region, index) => {
    const middle = margin + (index + 0.5) * groupWidth;
    const left = middle - (barWidth * series.length) / 2;
    const bars = series.flatMap((each, position) => {
      const x = left + position * barWidth;
      const ms = latencyMs(each, index, "p50Ms");
      return [
        rectangle(each.candidate, x + 1, yOf(ms), barWidth - 2, bottom - yOf(ms)),
        text(
          each.leader === null ? "small name" : "small",
          x + barWidth / 2,
          yOf(ms) - 5,
          `${Math.round(ms)}`,
        ),
        ...(each.leader === null
          ? []
          : [text("small", x + barWidth / 2, bottom + 14, each.leader)]),
      ];
    });
    const limit = limitLine(left - 3, 2 * middle - left + 3, yOf(limitMs(regions, region)));
    return [
      ...bars,
      limit,
      text("name", middle, bottom + 34, `${regionNames[region]} (${region})`),
    ];
  });
  return [
    text("left name", margin, top + 18, `${regions.length} regions, by the region of the client`),
    ...groups,
  ];
}

function limitLine(from: number, to: number, y: number): string {
  return `<path class="limit" d="M${round(from)} ${round(y)}H${round(to)}"/>`;
}
