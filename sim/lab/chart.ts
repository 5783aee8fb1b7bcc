/**
 * An SVG grid of latency percentiles: one row per workload, one column per region, and one line per
 * protocol.
 */

import type { LabReport, Percentiles } from "./report.ts";
import { axes, colorOf, escaped, svgStart } from "./svg.ts";

export type ChartRow = { readonly title: string; readonly reports: readonly LabReport[] };

const cell = { width: 190, height: 150, left: 40, top: 26, gap: 12 };
const legend = { width: 145, height: 16 };
const ladder = ["p50", "p90", "p99", "p999"] as const;
const labels = ["p50", "p90", "p99", "p99.9"];

/**
 * Solid lines show execution latency, which clients see, and dashed lines commit latency. Each row
 * has one scale.
 */
export function drawChart(title: string, rows: readonly ChartRow[]): string {
  const regions = rows[0]?.reports[0]?.regions.map(({ region }) => region) ?? [];
  const names = [
    ...new Set(rows.flatMap(({ reports }) => reports.map(({ protocol }) => protocol))),
  ];
  const width = 120 + regions.length * (cell.width + cell.gap);
  const perLine = Math.floor((width - 12) / legend.width);
  const top = 44 + Math.ceil(names.length / perLine) * legend.height;
  const height = top + 30 + rows.length * (cell.height + cell.top + cell.gap);
  const parts = [
    svgStart(width, height, title, 10),
    `<rect width="${width}" height="${height}" fill="#fff"/><text x="12" y="20" font-size="14">${escaped(title)}</text>`,
    ...names.map((name, i) => {
      const x = 12 + (i % perLine) * legend.width;
      const y = 38 + Math.floor(i / perLine) * legend.height;
      return `<path d="M${x} ${y}h20" stroke="${colorOf(i)}" stroke-width="2"/><text class="legend" x="${x + 24}" y="${y + 3}">${escaped(name)}</text>`;
    }),
    `<text x="12" y="${top}">solid: executed (writes), dashed: committed; milliseconds; each row has its own scale</text>`,
  ];
  rows.forEach((row, r) => {
    const y = top + 18 + r * (cell.height + cell.top + cell.gap);
    const most = Math.max(
      1,
      ...row.reports.flatMap(({ regions: all }) =>
        all.flatMap((each) => [each.write?.p999 ?? 0, each.commit?.p999 ?? 0]),
      ),
    );
    parts.push(`<text x="12" y="${y + 12}" font-weight="bold">${escaped(row.title)}</text>`);
    regions.forEach((region, c) => {
      parts.push(
        drawCell({
          x: 60 + c * (cell.width + cell.gap),
          y: y + cell.top,
          region,
          most,
          reports: row.reports,
          names,
        }),
      );
    });
  });
  return `${parts.join("\n")}\n</svg>\n`;
}

type Cell = {
  readonly x: number;
  readonly y: number;
  readonly region: string;
  readonly most: number;
  readonly reports: readonly LabReport[];
  readonly names: readonly string[];
};

function drawCell({ x, y, region, most, reports, names }: Cell): string {
  const inner = { width: cell.width - cell.left, height: cell.height - 30 };
  const px = (i: number) => (x + cell.left + (i * inner.width) / (ladder.length - 1)).toFixed(1);
  const py = (ms: number) => (y + inner.height - (ms / most) * inner.height).toFixed(1);
  const line = (values: Percentiles | null, color: string, dash: string) =>
    values === null
      ? ""
      : `<path d="M${ladder.map((name, i) => `${px(i)} ${py(values[name])}`).join("L")}" fill="none" stroke="${color}"${dash} stroke-width="1.4"/>`;
  return [
    ...axes(x + cell.left, y, inner.width, inner.height, most),
    `<text x="${px(0)}" y="${y - 4}">${escaped(region)}</text>`,
    ...labels.map(
      (label, i) =>
        `<text x="${px(i)}" y="${y + inner.height + 12}" text-anchor="middle">${label}</text>`,
    ),
    ...reports.flatMap((report) => {
      const found = report.regions.find((each) => each.region === region);
      const color = colorOf(names.indexOf(report.protocol));
      return [
        line(found?.commit ?? null, color, ' stroke-dasharray="3 3"'),
        line(found?.write ?? null, color, ""),
      ];
    }),
  ].join("\n");
}
