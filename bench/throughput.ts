/**
 * `npm run bench`: the throughput of three datacenters on this machine, in proposals a second.
 * Closed-loop clients write fresh keys with 64-byte values over HTTP.
 *   --callers N,N       concurrent clients, one run each; default 64,256
 *   --seconds N         for each; default 8
 *   --warmup-seconds N  before the first; default 30
 *   --port N            the first of some hundred; default 17100
 *   --json              in place of the table
 * `npm run bench -- NAME --help` describes the other benchmarks: etcd, instructions, overload,
 * leases, memory, import, console, stores and capacity.
 */

import { setCommands } from "../cli/bench/keys.ts";
import { runLoad } from "../cli/bench/load.ts";
import { type BenchCluster, startBenchCluster } from "../cli/bench/local-cluster.ts";
import { readOptions } from "../scripts/options.mjs";

type Run = {
  readonly callers: number;
  readonly seconds: number;
  readonly proposals: number;
  readonly errors: number;
  readonly perSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly fastShare: number;
  readonly cpuUsPerProposal: number | null;
};

const datacenters = 3;
const value = "v".repeat(64);
/** After the JIT warm-up, each further run only has to fill the queues. */
const settleSeconds = 3;

const options = readOptions(import.meta.url, {
  json: { type: "boolean", default: false },
  seconds: { type: "string", default: "8" },
  // A new server has half the throughput that it has 30 s later, because its code is not compiled
  // yet.
  "warmup-seconds": { type: "string", default: "30" },
  callers: { type: "string", default: "64,256" },
  port: { type: "string", default: "17100" },
});

async function measure(
  cluster: BenchCluster,
  clients: number,
  seconds: number,
  warmUpSeconds: number,
): Promise<Run> {
  const prefix = `bench/${process.pid}/${clients}/${Date.now().toString(36)}`;
  const at: { readonly ms: number; readonly cpuSeconds: number | null }[] = [];
  const { all, errorTexts } = await runLoad({
    apis: cluster.apis,
    clients,
    ratePerSecond: null,
    warmUpSeconds,
    seconds,
    makeRequest: (fresh) => setCommands([`${prefix}/${fresh}`], value),
    onMeasuring: () => at.push({ ms: performance.now(), cpuSeconds: cluster.cpuSeconds() }),
  });
  for (const text of errorTexts) console.error(`refused: ${text}`);
  const [begun, ended] = at;
  const cpuSeconds =
    begun?.cpuSeconds == null || ended?.cpuSeconds == null
      ? null
      : ended.cpuSeconds - begun.cpuSeconds;
  return {
    callers: clients,
    seconds: round(((ended?.ms ?? 0) - (begun?.ms ?? 0)) / 1_000, 1),
    proposals: all.count,
    errors: all.refused + all.errors,
    perSecond: all.perSecond,
    p50Ms: all.p50Ms,
    p99Ms: all.p99Ms,
    fastShare: round(all.fastShare ?? 0, 4),
    cpuUsPerProposal:
      cpuSeconds === null || all.count === 0 ? null : Math.round((cpuSeconds * 1e6) / all.count),
  };
}

function round(value: number, digits: number): number {
  return Number(value.toFixed(digits));
}

function line(run: Run): string {
  const cpu = run.cpuUsPerProposal === null ? "unknown" : `${run.cpuUsPerProposal} us`;
  const errors = run.errors === 0 ? "" : `, ${run.errors} refused`;
  return `${String(run.callers).padStart(4)} clients  ${String(run.perSecond).padStart(6)} proposals/s  p50 ${run.p50Ms} ms  p99 ${run.p99Ms} ms  fast ${(run.fastShare * 100).toFixed(1)} %  CPU ${cpu} a proposal${errors}`;
}

/** With --json, print nothing but the JSON. */
const say = options.json ? () => {} : console.log;
say(
  `${datacenters} datacenters on this machine, 64-byte values, fresh keys, ${options.seconds} s each; CPU is that of servers and Redises together`,
);
const cluster = await startBenchCluster(datacenters, Number(options.port));
try {
  const runs: Run[] = [];
  for (const clients of options.callers.split(",").map(Number)) {
    const warmupSeconds = runs.length === 0 ? Number(options["warmup-seconds"]) : settleSeconds;
    const run = await measure(cluster, clients, Number(options.seconds), warmupSeconds);
    say(line(run));
    runs.push(run);
  }
  if (options.json) console.log(JSON.stringify({ runs }));
  if (runs.some((run) => run.proposals === 0)) process.exitCode = 1;
  await cluster.stop();
} catch (error) {
  await cluster.stop({ keepData: true });
  console.error(`bench: ${error instanceof Error ? error.message : String(error)}`);
  process.exitCode = 1;
}
