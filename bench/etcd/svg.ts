/** The style and the SVG elements that the charts share. */

import { round } from "../../sim/lab/svg.ts";

/**
 * The picture has its own background, because a page's theme may differ from the colour scheme of
 * the browser.
 */
export const style = `
text { font: 12px system-ui, sans-serif; fill: #1f2328; text-anchor: middle }
.left { text-anchor: start } .title { font-size: 15px; font-weight: 600 } .name { font-weight: 600 } .small { font-size: 11px }
.page { fill: #fff } .epoxy { fill: #0969da } .etcd { fill: #afb8c1 } .limit { stroke: #bc4c00; stroke-width: 2; stroke-dasharray: 5 3 }
@media (prefers-color-scheme: dark) {
  text { fill: #e6edf3 } .page { fill: #0d1117 } .epoxy { fill: #4493f8 } .etcd { fill: #545d68 } .limit { stroke: #ffa657 }
}`;

export function rectangle(
  kind: string,
  x: number,
  y: number,
  across: number,
  down: number,
): string {
  return `<rect class="${kind}" x="${round(x)}" y="${round(y)}" width="${round(across)}" height="${round(down)}"/>`;
}

export function text(kind: string, x: number, y: number, content: string): string {
  return `<text class="${kind}" x="${round(x)}" y="${round(y)}">${content}</text>`;
}
