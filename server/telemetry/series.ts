/**
 * Counters and histograms that are cheap to update. prom-client validates and hashes the labels of
 * every measurement, and a write takes dozens of them. Here each series is a few plain numbers,
 * which the registry reads when it is scraped.
 */
import { Counter, Gauge, Histogram, type Registry } from "prom-client";

export type Labels = Readonly<Record<string, string>>;
export type MetricConfig = {
  readonly name: string;
  readonly help: string;
  readonly labelNames: readonly string[];
};
/**
 * Records a measurement. Returns false, and records nothing, unless the labels are exactly those of
 * the metric.
 */
export type Recorder = (labels: Labels, value: number) => boolean;

/** `counts[i]` is the number of values in bucket `i` alone. A counter has no buckets. */
type Series = { readonly labels: Labels; readonly counts: number[]; sum: number };
/** A trie with one level for each label. */
type Node = { readonly children: Map<string, Node>; series: Series | null };

/** @param current if given, each scrape keeps exactly these series, and starts new ones at 0 */
export function createCounter(
  registry: Registry,
  config: MetricConfig,
  current?: () => readonly Labels[],
): Recorder {
  const { all, find, retain } = createSeries(config.labelNames, 0);
  new Counter({
    ...config,
    registers: [registry],
    collect() {
      if (current !== undefined) retain(current());
      this.reset();
      for (const { labels, sum } of all) this.inc(labels, sum);
    },
  });
  return (labels, value) => {
    const series = find(labels);
    if (series === null) return false;
    series.sum += value;
    return true;
  };
}

/** @param bounds the upper bounds of the buckets, ascending and without +Inf */
export function createHistogram(
  registry: Registry,
  config: MetricConfig,
  bounds: readonly number[],
): Recorder {
  const { name, labelNames } = config;
  const { all, find } = createSeries(labelNames, bounds.length + 1);
  const samplesOf = ({ labels, counts, sum }: Series) => {
    let count = 0;
    const buckets = counts.map((inBucket, i) => {
      count += inBucket;
      return {
        metricName: `${name}_bucket`,
        labels: { le: bounds[i] ?? "+Inf", ...labels },
        value: count,
      };
    });
    return [
      ...buckets,
      { metricName: `${name}_sum`, labels, value: sum },
      { metricName: `${name}_count`, labels, value: count },
    ];
  };
  // prom-client's Histogram takes only single values, and the registry bypasses its `get`. So a
  // Gauge exports the samples, under the heading of an empty Histogram.
  const empty = new Histogram({ ...config, registers: [] });
  class Exporter extends Gauge {
    override async get() {
      return { ...(await empty.get()), values: all.flatMap(samplesOf) };
    }
  }
  new Exporter({ ...config, registers: [registry] });
  return (labels, value) => {
    const series = find(labels);
    if (series === null) return false;
    let bucket = 0;
    while (bucket < bounds.length && value > (bounds[bucket] as number)) bucket++;
    series.counts[bucket] = (series.counts[bucket] as number) + 1;
    series.sum += value;
    return true;
  };
}

/**
 * The series of one metric, in the order of their first use. A metric without labels has its only
 * series from the start.
 */
function createSeries(labelNames: readonly string[], buckets: number) {
  const all: Series[] = [];
  const root: Node = { children: new Map(), series: null };

  /** null: a label is missing or unknown. */
  function find(labels: Labels): Series | null {
    let given = 0;
    for (const _name in labels) given++;
    if (given !== labelNames.length) return null;
    let node = root;
    for (const name of labelNames) {
      const value = labels[name];
      if (value === undefined) return null;
      let child = node.children.get(value);
      if (child === undefined) {
        child = { children: new Map(), series: null };
        node.children.set(value, child);
      }
      node = child;
    }
    if (node.series === null) {
      node.series = { labels: { ...labels }, counts: new Array<number>(buckets).fill(0), sum: 0 };
      all.push(node.series);
    }
    return node.series;
  }

  function retain(current: readonly Labels[]): void {
    const kept = current.flatMap((labels) => find(labels) ?? []);
    all.length = 0;
    root.children.clear();
    for (const series of kept) Object.assign(find(series.labels) as Series, series);
  }

  if (labelNames.length === 0) find({});
  return { all, find, retain };
}
