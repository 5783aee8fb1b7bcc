/** The table of the part `locks`. */
import { multipleOfLimit, seriesOf, titleOf } from "./figures.ts";
import { regionNames, regionsOf } from "./network.ts";
import type { Results } from "./results.ts";
import { latencyCells, section, spread } from "./tables.ts";
import { withLocks } from "./workloads.ts";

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
