/** The counters and histograms of series.ts are exported exactly as prom-client's own. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Counter, collectDefaultMetrics, Histogram, Registry } from "prom-client";
import { addRuntimeMetrics } from "../../server/telemetry/runtime-metrics.ts";
import { createCounter, createHistogram, type Labels } from "../../server/telemetry/series.ts";

const bounds = [0.0005, 0.1, 1, 60];
const values = [0, 0.0005, 0.00051, 0.1, 0.7, 60, 61];
const cases: readonly (readonly Labels[])[] = [
  [{}],
  [{ kind: "b" }, { kind: "" }, { kind: 'a "quoted"\\\nline' }],
  [
    { peer: "2", outcome: "x" },
    { outcome: "y", peer: "1" },
    { outcome: "x", peer: "2" },
  ],
];

for (const labelSets of cases) {
  const labelNames = Object.keys(labelSets[0] ?? {});
  test(`with ${labelNames.length} labels, every scrape has the text of prom-client's metrics`, async () => {
    const ours = new Registry();
    const theirs = new Registry();
    const config = (name: string) => ({ name, help: "Some help.", labelNames });
    const count = createCounter(ours, config("c_total"));
    const observe = createHistogram(ours, config("h_seconds"), bounds);
    const counter = new Counter({ ...config("c_total"), registers: [theirs] });
    const histogram = new Histogram({
      ...config("h_seconds"),
      buckets: [...bounds],
      registers: [theirs],
    });
    assert.equal(await ours.metrics(), await theirs.metrics());
    for (const labels of labelSets) {
      for (const value of values) {
        assert.ok(count(labels, value) && observe(labels, value));
        counter.inc(labels, value);
        histogram.observe(labels, value);
        assert.equal(await ours.metrics(), await theirs.metrics());
      }
    }
    // The console's figures read the samples as objects.
    const samples = async (registry: Registry) =>
      (await (registry.getSingleMetric("h_seconds") as Histogram).get()).values.map((one) => [
        one.metricName,
        one.labels,
        one.value,
      ]);
    assert.deepEqual(await samples(ours), await samples(theirs));
  });
}

test("the runtime metrics have the names, types and order of prom-client's defaults", async () => {
  const ours = new Registry();
  const theirs = new Registry();
  addRuntimeMetrics(ours);
  collectDefaultMetrics({ register: theirs });
  const headings = async (registry: Registry) =>
    (await registry.metrics()).split("\n").filter((line) => line.startsWith("#"));
  assert.deepEqual(await headings(ours), await headings(theirs));
});

test("the event loop lag does not include the sampling interval", async (t) => {
  const sampled = {
    min: 0.099e9,
    max: 0.35e9,
    mean: 0.1e9,
    stddev: 0.05e9,
    percentile: () => 0.35e9,
    enable() {},
    reset() {},
  };
  t.mock.method(
    process.getBuiltinModule("node:perf_hooks"),
    "monitorEventLoopDelay",
    () => sampled,
  );
  const registry = new Registry();
  addRuntimeMetrics(registry);
  const text = await registry.metrics();
  const ms = (name: string) =>
    Math.round(
      1_000 *
        Number(new RegExp(`^nodejs_eventloop_lag_${name}_seconds (.+)$`, "m").exec(text)?.[1]),
    );
  assert.deepEqual(["min", "max", "mean", "stddev", "p99"].map(ms), [0, 250, 0, 50, 250]);
});
