/** The chart has one cell per region and workload, with a solid and a dashed line per protocol. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { drawChart } from "../../sim/lab/chart.ts";
import type { LabReport } from "../../sim/lab/report.ts";

const line = { p50: 60, p90: 70, p99: 120, p999: 130 };

function report(protocol: string): LabReport {
  const of = (region: string) => ({ region, operations: 1, commit: line, write: line, read: null });
  return {
    protocol,
    regions: [of("CA"), of("VA")],
    all: of("all"),
    fastShare: 1,
    chain: { mean: 1, p99: 1, max: 1 },
    messagesPerCommand: 1,
    bytesPerCommand: 1,
    unanswered: 0,
  };
}

test("draws a solid and a dashed line for each workload, region and protocol", () => {
  const reports = [report("one"), report("two")];
  const svg = drawChart("a < b", [
    { title: "first", reports },
    { title: "second", reports },
  ]);
  assert.equal(svg.match(/stroke-dasharray/g)?.length, 8);
  assert.equal(svg.match(/stroke-width="1.4"/g)?.length, 16);
  assert.match(svg, /<title>a &lt; b<\/title>/);
  assert.doesNotMatch(svg, /NaN|undefined/);
});

test("the legend fits twelve protocols into the chart at distinct positions", () => {
  const names = Array.from({ length: 12 }, (_, i) => `protocol-${i}-with-a-name`);
  const svg = drawChart("twelve", [{ title: "first", reports: names.map(report) }]);
  const width = Number(/width="(\d+)"/.exec(svg)?.[1]);
  const places = [...svg.matchAll(/class="legend" x="(\d+)" y="(\d+)">([^<]*)</g)].map(
    ([, x, y, name]) => ({ x: Number(x), y, name }),
  );
  assert.deepEqual(
    places.map(({ name }) => name),
    names,
  );
  assert.equal(new Set(places.map(({ x, y }) => `${x} ${y}`)).size, names.length);
  for (const { x, name } of places)
    assert.ok(x + 120 <= width, `${name} begins at ${x} of ${width}`);
});
