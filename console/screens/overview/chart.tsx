/**
 * A line chart of the traffic history. The legend gives the latest values as text, or those under
 * the pointer.
 */
import "uplot/dist/uPlot.min.css";
import type { JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { formatTime, formatZone } from "../../core/format.ts";
import { GAP_MS, type Sample } from "../../core/traffic.ts";

type Line = { readonly label: string; valueIn(sample: Sample): number | null };
type Props = {
  readonly samples: readonly Sample[];
  readonly lines: readonly Line[];
  format(value: number): string;
  /** Shown while no line has a value. */
  readonly empty: string;
  readonly isFilled?: boolean;
};

const HEIGHT = 104;
/** The time axis grows with the history from this length. */
const SPAN_SECONDS_MIN = 60;

export function Chart(props: Props): JSX.Element {
  const { lines, format, empty } = props;
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  const [pointed, setPointed] = useState<number | null>(null);
  const samples = withGaps(props.samples);
  const values = lines.map((line) => samples.map(line.valueIn));
  useEffect(() => {
    const element = box.current as HTMLDivElement;
    const target = element.querySelector(".plot") as HTMLElement;
    const created = new uPlot(
      {
        ...optionsOf(element, props),
        hooks: { setCursor: [({ cursor }) => setPointed(cursor.idx ?? null)] },
      },
      [[]],
      target,
    );
    plot.current = created;
    const observer = new ResizeObserver(() =>
      created.setSize({ width: target.clientWidth, height: HEIGHT }),
    );
    observer.observe(target);
    const scheme = matchMedia("(prefers-color-scheme: dark)");
    scheme.onchange = () => created.redraw();
    return () => {
      scheme.onchange = null;
      observer.disconnect();
      created.destroy();
    };
  }, [lines.length]);
  useEffect(
    () => plot.current?.setData([samples.map(({ wallMs }) => wallMs / 1_000), ...values]),
    [props.samples, lines],
  );
  return (
    <div ref={box} class="chart">
      <div class="plot" aria-hidden="true" />
      {values.flat().every((value) => value === null) && <p class="muted">{empty}</p>}
      <ul class="legend">
        {lines.map(({ label }, i) => {
          const value = values[i]?.at(pointed ?? -1) ?? null;
          return (
            <li key={label}>
              <span class="swatch" /> {label}{" "}
              <strong>{value === null ? "–" : format(value)}</strong>
            </li>
          );
        })}
        <li class="muted">Time zone: {formatZone(Date.now())}</li>
      </ul>
    </div>
  );
}

/** An empty sample ends each line where the tab did not poll. */
function withGaps(samples: readonly Sample[]): Sample[] {
  return samples.flatMap((sample, i) =>
    sample.wallMs - (samples[i - 1] ?? sample).wallMs > GAP_MS
      ? [{ wallMs: sample.wallMs - 1, rates: {} }, sample]
      : [sample],
  );
}

/** A canvas knows no CSS variables, so each redraw reads the colours from the elements. */
function optionsOf(
  element: HTMLElement,
  { lines, format, isFilled = false }: Props,
): uPlot.Options {
  const style = getComputedStyle(element);
  const axis = {
    stroke: () => style.color,
    font: `11px ${style.fontFamily}`,
    ticks: { show: false },
  };
  const colorOf = (line: number) =>
    getComputedStyle(element.querySelectorAll(".swatch")[line] ?? element).color;
  const time = (seconds: number) => formatTime(seconds * 1_000);
  return {
    width: element.clientWidth,
    height: HEIGHT,
    padding: [8, 24, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false }, points: { show: false } },
    scales: {
      x: { range: (_, min, max) => [Math.min(min, max - SPAN_SECONDS_MIN), max] },
      y: { range: (_, __, max) => [0, (max || 1) * 1.15] },
    },
    axes: [
      {
        ...axis,
        size: 20,
        space: 90,
        grid: { show: false },
        values: (_, ticks) => ticks.map(time),
      },
      {
        ...axis,
        size: 56,
        space: 22,
        grid: { stroke: () => style.borderTopColor, width: 1 },
        values: (_, ticks) => ticks.map(format),
      },
    ],
    series: [
      {},
      ...lines.map((_, i) => ({
        stroke: () => colorOf(i),
        width: 2,
        // Only a value without neighbours gets a dot, since it has no line.
        points: { show: false, size: 4, fill: () => colorOf(i), filter: isolatedPoints },
        ...(isFilled && { fill: () => `color-mix(in srgb, ${colorOf(i)} 10%, transparent)` }),
      })),
    ],
  };
}

function isolatedPoints({ data }: uPlot, series: number): number[] {
  const values = Array.from(data[series] ?? []);
  return values.flatMap((value, i) =>
    value != null && values[i - 1] == null && values[i + 1] == null ? [i] : [],
  );
}
