/**
 * `npm run bench -- capacity`: a data set on PostgreSQL that is ten times as large as
 * shared_buffers, with 24-byte keys and 256-byte values. The keys are restored into one datacenter,
 * and then the phases run. A small data set goes first, as the baseline for memory (Linux only).
 *   --keys N           default 10000000, which take about 5 GB of disk in each datacenter and up to
 *                      4 GB of WAL
 *   --baseline-keys N  default 100000; 0 skips the baseline
 *   --phases A,B       in any order and number; default rates,backup,join
 *                        rates   linearizable reads and writes of 64 clients, over all keys and
 *                                over 1,000 of them, in turns
 *                        backup  downloads a backup from the first datacenter
 *                        join    adds a datacenter, which later phases include
 *   --data DIR         keeps the clusters there, so that a later run continues with their keys and
 *                      datacenters
 *   --warmup-keys N    written at random before the rates, to fill the servers' cache of 200,000
 *                      records; default 300000
 *   --rounds N         default 5
 *   --seconds N        of each measurement; default 3
 *   --port N           the first of 100; default 18500
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { integer, numberOf } from "../cli/context.ts";
import { UsageError } from "../cli/exit.ts";
import { readOptions } from "../scripts/options.mjs";
import { measureBackup, measureJoin } from "./capacity/copies.ts";
import { type LoadedCluster, startLoadedCluster } from "./capacity/loaded-cluster.ts";
import { describePeaks, type Peaks } from "./capacity/peaks.ts";
import { measureRates, type RateOptions } from "./capacity/rates.ts";
import { describeHardware, describeLoadAverage, formatNumber } from "./paired/report.ts";
import { runBenchmark, withScope } from "./paired/run.ts";

type Phase = (loaded: LoadedCluster, options: RateOptions) => Promise<Peaks>;

const options = readOptions(import.meta.url, {
  keys: { type: "string", default: "10000000" },
  "baseline-keys": { type: "string", default: "100000" },
  phases: { type: "string", default: "rates,backup,join" },
  data: { type: "string" },
  "warmup-keys": { type: "string", default: "300000" },
  rounds: { type: "string", default: "5" },
  seconds: { type: "string", default: "3" },
  port: { type: "string", default: "18500" },
});
const keysMax = 1_000_000_000;
const allPhases = new Map<string, Phase>([
  ["rates", measureRates],
  ["backup", measureBackup],
  ["join", measureJoin],
]);

function phaseOf(name: string): Phase {
  const phase = allPhases.get(name);
  if (phase === undefined)
    throw new UsageError(
      `--phases takes ${[...allPhases.keys()].join(", ")}, not ${JSON.stringify(name)}`,
    );
  return phase;
}

await runBenchmark(async (signal) => {
  const keys = integer("--keys", options.keys, { min: 1, max: keysMax });
  const baselineKeys = integer("--baseline-keys", options["baseline-keys"], {
    min: 0,
    max: keys - 1,
  });
  const phases = options.phases.split(",").map(phaseOf);
  const port = integer("--port", options.port, { min: 1_024, max: 65_400 });
  const rateOptions: RateOptions = {
    warmUpKeys: integer("--warmup-keys", options["warmup-keys"], { min: 0, max: keysMax }),
    rounds: integer("--rounds", options.rounds, { min: 1, max: 1_000 }),
    seconds: numberOf("--seconds", options.seconds, 0.1, 3_600),
  };
  console.log(`${describeHardware()}, ${describeLoadAverage()}`);
  console.log(
    "The operating system's page cache is not limited, so a read that misses shared_buffers need not reach the disk.",
  );

  const measure = (count: number, baseline: readonly Peaks[]) =>
    withScope(signal, async (scope) => {
      console.log(`\n${formatNumber(count)} keys`);
      const root =
        options.data === undefined
          ? mkdtempSync(join(tmpdir(), "epoxy-bench-"))
          : resolve(options.data);
      if (options.data === undefined)
        scope.defer(() => rmSync(root, { recursive: true, force: true, maxRetries: 10 }));
      const loaded = await startLoadedCluster(scope, {
        keys: count,
        folder: join(root, `keys-${count}`),
        port,
      });
      const all: Peaks[] = [];
      for (const phase of phases) {
        const peaks = await phase(loaded, rateOptions);
        console.log(describePeaks(peaks, baseline[all.length]));
        all.push(peaks);
      }
      return all;
    });
  await measure(keys, baselineKeys === 0 ? [] : await measure(baselineKeys, []));
});
