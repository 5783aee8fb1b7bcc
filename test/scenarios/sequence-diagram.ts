/**
 * Draws a recorded schedule as an SVG: a lifeline for each replica, an arrow for each message, and
 * a box for what a line of the script did or expected.
 */
import { escaped, round, svgStart } from "../../sim/lab/svg.ts";
import { overlaps, type Point, rectangleAt, type Shape, textWidth } from "./geometry.ts";
import type { Arrow, Box, Drawing } from "./picture.ts";

type Segment = readonly [Point, Point];
type Label = { readonly centre: Point; readonly angle: number; readonly shape: Shape };

/** Three replicas take 830 pixels, which GitHub shows without shrinking them. */
const MARGIN = 105;
const COLUMN = 310;
const TOP = 52;
const ROW = 36;
const FONT_SIZE = 13;
const BOX_HEIGHT = 24;
/** A lost message ends this far before its receiver. */
const LOST_GAP = 60;
/** The distance of a label's centre from its arrow. */
const LABEL_OFFSET = 11;
/** The free space around a label, in order of preference. */
const CLEARANCES = [12, 8, 4, 2];
/** The places of a label as shares of its arrow, from the middle outwards. */
const SHARES = Array.from({ length: 40 }, (_, i) => [0.5 + i / 100, 0.5 - i / 100]).flat();

const style = `<style>.ground{fill:#fff}.line{stroke:#999}text{fill:#222}.request{stroke:#1b6ca8}.response{stroke:#1b6ca8;stroke-dasharray:5 4}.lost{stroke:#c0392b}.box{stroke:#999;fill:#f4f4f4}.client{stroke:#7b4b94;fill:#f3ecf7}.crash{stroke:#c0392b;fill:#fbe9e7}.tip{fill:#1b6ca8;stroke:none}@media(prefers-color-scheme:dark){.ground{fill:#16181c}text{fill:#e6e6e6}.line{stroke:#555}.box{fill:#24272d;stroke:#777}.client{fill:#2f2438;stroke:#b58bd0}.crash{fill:#3b201d;stroke:#e07a6c}.request,.response{stroke:#6fb3e0}.tip{fill:#6fb3e0}.lost{stroke:#e07a6c}}</style>`;

/** @throws Error if a label has no free place */
export function draw({ title, replicas, rows, arrows, boxes }: Drawing): string {
  const width = 2 * MARGIN + COLUMN * (replicas - 1);
  const height = TOP + ROW * rows + 10;
  const lifelines = Array.from({ length: replicas }, (_, i): Segment => {
    const crash = boxes.find(({ at, kind }) => at === i + 1 && kind === "crash");
    return [pointOf(i + 1, 0.25), pointOf(i + 1, crash?.row ?? rows)];
  });
  const messages = arrows.map((arrow) => ({ ...arrow, segment: segmentOf(arrow, boxes) }));
  const obstacles: Shape[] = [
    ...lifelines,
    ...messages.map(({ segment }) => segment),
    ...boxes.map((box) => rectangleAt(pointOf(box.at, box.row), widthOf(box), BOX_HEIGHT, 0)),
  ];
  const labels = messages.map(({ text, kind, segment }) => {
    const content = kind === "lost" ? `${text}: lost` : text;
    const label = placeLabel(content, segment, obstacles);
    if (label === null)
      throw new Error(
        `"${content}" has no room in "${title}": reorder the schedule so that fewer messages cross`,
      );
    obstacles.push(label.shape);
    return drawText(content, label.centre, label.angle);
  });
  return [
    svgStart(width, height, title, FONT_SIZE),
    style,
    `<rect class="ground" width="${width}" height="${height}"/><text x="14" y="24" font-size="15">${escaped(title)}</text>`,
    ...lifelines.map(
      (line, i) => drawText(`replica ${i + 1}`, pointOf(i + 1, 0)) + drawLine("line", line, 1),
    ),
    ...messages.map(({ kind, segment }) => drawLine(kind, segment, 1.5) + drawHead(kind, segment)),
    ...labels,
    ...boxes.map(drawBox),
    "</svg>\n",
  ].join("\n");
}

function pointOf(replica: number, row: number): Point {
  return { x: MARGIN + COLUMN * (replica - 1), y: TOP + ROW * row };
}

function pointAlong([from, to]: Segment, share: number): Point {
  return { x: from.x + (to.x - from.x) * share, y: from.y + (to.y - from.y) * share };
}

function widthOf({ text }: Box): number {
  return textWidth(text, FONT_SIZE) + 16;
}

function segmentOf({ from, to, begin, end, kind }: Arrow, boxes: readonly Box[]): Segment {
  // The sender's boxes that follow at once would hide the arrow, so it leaves from the last one.
  let row = begin;
  while (boxes.some((box) => box.at === from && box.row === row + 1 && box.kind !== "crash")) row++;
  const whole: Segment = [pointOf(from, row), pointOf(to, end)];
  if (kind !== "lost") return whole;
  return [whole[0], pointAlong(whole, 1 - LOST_GAP / (COLUMN * Math.abs(to - from)))];
}

/** A label is parallel to its arrow, which tells whose it is where arrows cross. */
function placeLabel(text: string, arrow: Segment, obstacles: readonly Shape[]): Label | null {
  const [from, to] = arrow;
  const angle = Math.atan((to.y - from.y) / (to.x - from.x));
  const width = textWidth(text, FONT_SIZE);
  const length = Math.hypot(to.x - from.x, to.y - from.y);
  // The label stays clear of the arrowhead.
  const shares = SHARES.filter((share) => Math.min(share, 1 - share) * length > width / 2 + 10);
  for (const above of [LABEL_OFFSET, -LABEL_OFFSET])
    for (const clearance of CLEARANCES)
      for (const share of shares) {
        const { x, y } = pointAlong(arrow, share);
        const centre = { x: x + above * Math.sin(angle), y: y - above * Math.cos(angle) };
        const padded = rectangleAt(centre, width + 2 * clearance, FONT_SIZE + 2 * clearance, angle);
        if (obstacles.every((other) => other === arrow || !overlaps(padded, other)))
          return { centre, angle, shape: rectangleAt(centre, width, FONT_SIZE, angle) };
      }
  return null;
}

function drawText(text: string, { x, y }: Point, angle = 0): string {
  const degrees = round((180 * angle) / Math.PI);
  const rotation = degrees === 0 ? "" : ` transform="rotate(${degrees} ${round(x)} ${round(y)})"`;
  return `<text x="${round(x)}" y="${round(y + 4)}" text-anchor="middle"${rotation}>${escaped(text)}</text>`;
}

function drawLine(kind: string, [from, to]: Segment, width: number): string {
  return `<line class="${kind}" x1="${round(from.x)}" y1="${round(from.y)}" x2="${round(to.x)}" y2="${round(to.y)}" stroke-width="${width}"/>`;
}

function drawHead(kind: Arrow["kind"], [from, { x, y }]: Segment): string {
  if (kind === "lost")
    return `<path class="lost" d="M${round(x - 5)} ${round(y - 5)}l10 10m0 -10l-10 10" stroke-width="2"/>`;
  const backwards = Math.atan2(from.y - y, from.x - x);
  const corners = [backwards - 0.35, backwards + 0.35].map(
    (angle) => `${round(x + 10 * Math.cos(angle))},${round(y + 10 * Math.sin(angle))}`,
  );
  return `<polygon class="tip" points="${x},${y} ${corners.join(" ")}"/>`;
}

function drawBox(box: Box): string {
  const centre = pointOf(box.at, box.row);
  const width = widthOf(box);
  return `<rect class="box ${box.kind}" x="${round(centre.x - width / 2)}" y="${centre.y - BOX_HEIGHT / 2}" width="${round(width)}" height="${BOX_HEIGHT}" rx="5"/>${drawText(box.text, centre)}`;
}
