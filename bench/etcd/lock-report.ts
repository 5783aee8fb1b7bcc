/** The tables of the parts `locks` and `contention`. */
import { multipleOfLimit, seriesOf, titleOf } from "./figures.ts";
import { regionNames, regionsOf } from "./network.ts";
import type { Results, Run } from "./results.ts";
import { latencyCells, section, spread } from "./tables.ts";
import { contended, withLocks } from "./workloads.ts";

export function lockSection(results: Results): string | null {
  const regions = regionsOf.three;
  const rows = withLocks.flatMap((workload) =>
    seriesOf(results, "locks", workload).map((series, index) => [
      index === 0 ? workload.title : "",
      titleOf(results, series),
      ...latencyCells(series, regions),
      spread(
        series.runs.map((run) => multipleOfLimit(run, "three", "p50Ms")),
        2,
      ),
    ]),
  );
  const head = ["lock", "store", ...regions.map((region) => regionNames[region]), "p50 / limit"];
  const text = [
    "Each region has p50/p99 in ms. The limit is one round trip to the nearest quorum.",
    "A hand-over is in the waiter's column, and the holder is in the previous region: Ireland for California.",
    "etcd has `concurrency.Mutex` of its Go client, with a session that is already open. Its locks are always ordered.",
  ].join(" ");
  return section("Locks in three regions", text, head, rows, 2);
}

export function contentionSection(results: Results): string | null {
  const { clients, holdMs } = contended;
  const regions = regionsOf.three;
  const shareOf = (region: number) => (run: Run) =>
    (100 * (run.endpoints[region]?.requests ?? Number.NaN)) / run.requests;
  const rows = seriesOf(results, "contention", contended).map((series) => {
    const cell = (of: (run: Run) => number, digits = 0) => spread(series.runs.map(of), digits);
    return [
      titleOf(results, series),
      cell(({ requests, seconds }) => requests / seconds, 1),
      cell(({ requests, seconds }) => (1_000 * seconds) / requests - holdMs),
      cell(({ p99Ms }) => p99Ms),
      ...regions.map((_, region) => cell(shareOf(region))),
    ];
  });
  const head = [
    "store",
    "acquisitions a second",
    "hand-over, mean in ms",
    "p99 in ms",
    ...regions.map((region) => `${regionNames[region]}, %`),
  ];
  const text = [
    `In a loop, ${clients(regions.length)} clients wait for one ordered lock and hold it for ${holdMs} ms. Each region has its share of the acquisitions.`,
    "Epoxy has `Lock` of its Go client with `Ordered`, and etcd has `concurrency.Mutex` with a session that is already open.",
  ].join(" ");
  return section("A contended lock in three regions", text, head, rows, 1);
}
