/**
 * `npm run bench -- verify`: times `epoxy verify` and a backup at each of three datacenters, and
 * measures the background comparison at 30 times its default rate (Linux only). The keys have 24
 * bytes and the values 256.
 *   --keys N      default 1000000
 *   --store NAME  redis or postgres; default redis
 *   --port N      the first of 100; default 19700
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { cpuSecondsOf } from "../cli/bench/process-usage.ts";
import { integer } from "../cli/context.ts";
import { addAll, untilSettled } from "../cli/dev/join.ts";
import { apiUrl } from "../cli/dev/layout.ts";
import { UsageError } from "../cli/exit.ts";
import { readOptions } from "../scripts/options.mjs";
import { type LoadedCluster, startLoadedCluster } from "./capacity/loaded-cluster.ts";
import { describePeaks, peaksDuring } from "./capacity/peaks.ts";
import { describeHardware, describeLoadAverage, formatNumber } from "./paired/report.ts";
import { runBenchmark, withScope } from "./paired/run.ts";
import { runEpoxy } from "./run-epoxy.ts";

const BACKGROUND_MS = 20_000;
const DAY_SECONDS = 86_400;

const options = readOptions(import.meta.url, {
  keys: { type: "string", default: "1000000" },
  store: { type: "string", default: "redis" },
  port: { type: "string", default: "19700" },
});

/** The CPU time includes all that an idle server does, so it is an upper bound. */
async function measureBackground({ cluster, first, signal }: LoadedCluster): Promise<void> {
  const { servers } = cluster.partsOf(first.number);
  const pids = servers.flatMap((server) => server.pid() ?? []);
  const sample = async (): Promise<{ readonly records: number; readonly seconds: number }> => {
    const metrics = await (await fetch(`${apiUrl(first)}/metrics`)).text();
    return {
      records: Number(/^epoxy_verified_records_total (\d+)/m.exec(metrics)?.[1]),
      seconds: cpuSecondsOf(pids, []) ?? Number.NaN,
    };
  };
  const before = await sample();
  const peaks = await peaksDuring({ "the server": servers }, () =>
    sleep(BACKGROUND_MS, undefined, { signal }),
  );
  const after = await sample();
  const seconds = (1e6 * (after.seconds - before.seconds)) / (after.records - before.records);
  const percent = formatNumber((100 * seconds) / DAY_SECONDS, 2);
  console.log(
    `background: ${formatNumber(seconds)} s of a server's CPU for a million keys, which is ${percent} % of a core over a day`,
  );
  console.log(describePeaks(peaks, undefined));
}

await runBenchmark(async (signal) => {
  const keys = integer("--keys", options.keys, { min: 100, max: 100_000_000 });
  const port = integer("--port", options.port, { min: 1_024, max: 65_400 });
  const { store } = options;
  if (store !== "redis" && store !== "postgres")
    throw new UsageError(`--store takes redis or postgres, not ${JSON.stringify(store)}`);
  process.env["EPOXY_VERIFY_INTERVAL_MS"] = "1000";
  console.log(`${describeHardware()}, ${describeLoadAverage()}`);
  await withScope(signal, async (scope) => {
    const folder = mkdtempSync(join(tmpdir(), "epoxy-bench-"));
    scope.defer(() => rmSync(folder, { recursive: true, force: true, maxRetries: 10 }));
    const loaded = await startLoadedCluster(scope, { keys, folder, port, store });
    const { cluster, first } = loaded;
    const others = [await cluster.startAnother(), await cluster.startAnother()];
    const waiting = {
      deadlineMs: Number.POSITIVE_INFINITY,
      signal: loaded.signal,
      say: () => undefined,
    };
    await addAll(first, others, waiting);
    const names = others.map(({ name }) => name);
    for (const place of [first, ...others]) await untilSettled(place, "active", names, waiting);

    for (const place of [first, ...others]) {
      const backup = await runEpoxy("--api", apiUrl(place), "backup", join(folder, "epoxy.backup"));
      console.log(`backup of ${place.name}: ${formatNumber(backup.seconds, 1)} s`);
      const peaks = await peaksDuring(
        { "the server": cluster.partsOf(place.number).servers },
        async () => {
          const { seconds, tail } = await runEpoxy("--api", apiUrl(place), "verify");
          console.log(`verify at ${place.name}: ${formatNumber(seconds, 1)} s, ${tail.trim()}`);
        },
      );
      console.log(describePeaks(peaks, undefined));
    }
    await measureBackground(loaded);
  });
});
