/**
 * Validates the lab against real processes. It runs the same settings on `epoxy dev --wan` and in
 * virtual time, and prints p50 and p99 of writes by region. It also prints the CPU time per write,
 * which shows how much of the difference is due to the machine.
 *   node --import tsx bench/agreement/dev.ts [--regions CA,VA,EU] [--seconds 8] [--overhead MS]
 *     [--cases CONFLICTS:CLIENTS,…] [--json]
 * Without --overhead, the lab samples its overhead from the first case's write latencies minus the
 * round trip to the nearest majority. The first case is then only the calibration, and the others
 * test it.
 */

import { runLoad } from "../../cli/bench/load.ts";
import { startBenchCluster } from "../../cli/bench/local-cluster.ts";
import { readOptions } from "../../scripts/options.mjs";
import { builtIn, parseRegions } from "../../sim/lab/matrix.ts";
import { quantile } from "../../sim/lab/quantile.ts";
import { type CpuUse, cpuUseOf } from "../run-queue.ts";
import {
  type Case,
  compare,
  type Measured,
  majorityRoundTripMs,
  type Row,
  tableOf,
} from "./compare.ts";

const warmUpSeconds = 2;
/** An unmeasured warm-up, because a server's first requests are slow. */
const warmup = { conflicts: 0.1, clients: 16 };
const options = readOptions(import.meta.url, {
  regions: { type: "string", default: "CA,VA,EU" },
  cases: { type: "string", default: "0:1,0:4,0.02:1,0.02:4,0.25:1,0.25:2" },
  seconds: { type: "string", default: "8" },
  overhead: { type: "string" },
  port: { type: "string", default: "18100" },
  json: { type: "boolean", default: false },
});
const placement = parseRegions(builtIn, options.regions);
const seconds = Number(options.seconds);

/** Latencies of each region's closed loops, sorted. */
async function measure(apis: readonly string[], { conflicts, clients }: Case): Promise<number[][]> {
  const name = `agreement/${Date.now().toString(36)}`;
  const found = apis.map((): number[] => []);
  const { all, errorTexts } = await runLoad({
    apis,
    clients: clients * apis.length,
    ratePerSecond: null,
    warmUpSeconds,
    seconds,
    makeRequest(fresh) {
      const key = Math.random() < conflicts ? `${name}/hot` : `${name}/${fresh}`;
      return {
        path: "/v1/proposals",
        body: `{"commands":[{"kind":"set","key":"${key}","value":"${"v".repeat(16)}"}]}`,
      };
    },
    onLatency: (ms, region) => found[region]?.push(ms),
  });
  if (all.refused + all.errors > 0)
    throw new Error(
      `${all.refused} writes were refused, ${all.errors} failed: ${errorTexts.join(" ")}`,
    );
  return found.map((each) => each.sort((a, b) => a - b));
}

const cases = options.cases.split(",").map((text): Case => {
  const [conflicts, clients] = text.split(":").map(Number);
  return { conflicts: conflicts as number, clients: clients as number };
});
const measured: number[][][] = [];
/** The CPU use of all cluster processes per write of each case, including warm-up writes. */
const uses: CpuUse[] = [];
const cluster = await startBenchCluster(placement.length, Number(options.port), placement.join());
try {
  await measure(cluster.apis, warmup);
  for (const each of cases) {
    const before = cpuUseOf(cluster.pid);
    const found = await measure(cluster.apis, each);
    const after = cpuUseOf(cluster.pid);
    measured.push(found);
    const writes = Math.max(1, (found.flat().length * (warmUpSeconds + seconds)) / seconds);
    uses.push({
      ranMs: (after.ranMs - before.ranMs) / writes,
      waitedMs: (after.waitedMs - before.waitedMs) / writes,
    });
  }
} finally {
  await cluster.stop();
}
const settings = cases.map((each, i): Measured => {
  const regions = (measured[i] ?? []).map((sorted) => ({
    writes: sorted.length,
    p50: quantile(sorted, 0.5),
    p99: quantile(sorted, 0.99),
  }));
  return { ...each, placement, regions };
});
const overheads = placement.flatMap((region, datacenter) => {
  const networkMs = majorityRoundTripMs(placement, region);
  return (measured[0]?.[datacenter] ?? []).map((ms) => Math.max(0, ms - networkMs));
});
const rows: Row[] = [];
for (const each of settings)
  rows.push(
    ...(await compare(each, options.overhead === undefined ? overheads : Number(options.overhead))),
  );
if (options.json) console.log(JSON.stringify({ rows, uses }));
else {
  console.log(tableOf(rows));
  console.log(
    "\n| conflicts | clients | cores, ms a write | waited for a core, ms a write |\n|---|---|---|---|",
  );
  for (const [i, { conflicts, clients }] of cases.entries())
    console.log(
      `| ${conflicts} | ${clients} | ${uses[i]?.ranMs.toFixed(1)} | ${uses[i]?.waitedMs.toFixed(1)} |`,
    );
}
