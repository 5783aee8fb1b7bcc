/**
 * `npm run bench -- footprint --baseline BUILD`: the CPU time of an idle cluster, and a server's
 * peak memory under a bulk load, of this build and another one. Each runs its own `epoxy dev`, both
 * at the same time, so that a busy machine affects them alike. It needs Linux.
 *   --baseline BUILD  a commit, or the folder of a built checkout
 *   --only PART       idle (three datacenters) or load (one datacenter); default both
 *   --seconds N       how long the idle clusters are measured; default 60
 *   --keys N          new keys of the load, in batches of 500, with values of 100 bytes; default
 *                     750000
 *   --port N          the first of 400; default 17900
 */
import { setTimeout as sleep } from "node:timers/promises";
import { type BenchCluster, startBenchCluster } from "../cli/bench/local-cluster.ts";
import { cpuSecondsOf } from "../cli/bench/process-usage.ts";
import { CommandError, UsageError } from "../cli/exit.ts";
import { table } from "../cli/output.ts";
import { launcher } from "../cli/package-root.ts";
import { createClient } from "../epoxy-client/src/client.ts";
import { readOptions } from "../scripts/options.mjs";
import { baselineLauncher } from "./etcd/programs.ts";
import { formatNumber } from "./paired/report.ts";
import { runBenchmark, withScope } from "./paired/run.ts";
import { peakMiBOf } from "./run-epoxy.ts";
import { writeKeys } from "./write-keys.ts";

type Figures = Readonly<Record<string, number>>;
type Part = {
  readonly name: string;
  readonly datacenters: number;
  measure(cluster: BenchCluster): Promise<Figures>;
};

const options = readOptions(import.meta.url, {
  baseline: { type: "string" },
  only: { type: "string" },
  seconds: { type: "string", default: "60" },
  keys: { type: "string", default: "750000" },
  port: { type: "string", default: "17900" },
});
/** After a start, V8 still compiles and shrinks its heap. */
const settleMs = 30_000;
const portsEach = 200;
const writers = 3;

function countOf(name: "seconds" | "keys" | "port"): number {
  const count = Number(options[name]);
  if (!Number.isSafeInteger(count) || count < 1)
    throw new UsageError(`--${name} must be a whole number above 0, not "${options[name]}"`);
  return count;
}

/** @returns a function that gives the CPU seconds of these processes since this call */
function startCpuTimer(pids: readonly number[]): () => number {
  const read = (): number => {
    const seconds = cpuSecondsOf(pids, []);
    if (seconds === null)
      throw new CommandError(
        "cannot read a process's CPU time: it has ended, or this system is not Linux",
      );
    return seconds;
  };
  const before = read();
  return () => read() - before;
}

async function measureIdle(
  { servers, workers, databases }: BenchCluster,
  seconds: number,
): Promise<Figures> {
  await sleep(settleMs);
  const groups = {
    servers,
    workers,
    Redis: databases,
    "all three": [...servers, ...workers, ...databases],
  };
  const timers = Object.entries(groups).map(([name, pids]) => ({
    name,
    used: startCpuTimer(pids),
  }));
  await sleep(1_000 * seconds);
  return Object.fromEntries(
    timers.map(({ name, used }) => [`idle: ${name}, % of a core`, (100 * used()) / seconds]),
  );
}

async function measureLoad(
  { apis, servers, workers }: BenchCluster,
  keys: number,
): Promise<Figures> {
  const client = createClient({ endpoints: apis, timeoutMs: 60_000 });
  const used = startCpuTimer(servers);
  const boundary = (writer: number): number => Math.round((keys * writer) / writers);
  const writing = Array.from({ length: writers }, (_, writer) =>
    writeKeys(client, "load/", boundary(writer), boundary(writer + 1)),
  );
  await Promise.all(writing).finally(() => client.close());
  return {
    "load: the server's peak, MiB": peakMiBOf(servers[0]),
    "load: the worker's peak, MiB": peakMiBOf(workers[0]),
    "load: the server's CPU time, s": used(),
  };
}

await runBenchmark(async (signal) => {
  const seconds = countOf("seconds");
  const keys = countOf("keys");
  const port = countOf("port");
  const { baseline, only } = options;
  const all: Part[] = [
    { name: "idle", datacenters: 3, measure: (cluster) => measureIdle(cluster, seconds) },
    { name: "load", datacenters: 1, measure: (cluster) => measureLoad(cluster, keys) },
  ];
  const parts = all.filter(({ name }) => name === (only ?? name));
  if (parts.length === 0) throw new UsageError(`--only must be idle or load, not "${only}"`);
  if (baseline === undefined)
    throw new UsageError("--baseline is missing: give a commit, or the folder of a built checkout");
  const programs = [await baselineLauncher(baseline, signal), launcher];
  for (const { datacenters, measure } of parts) {
    const [before = {}, after = {}] = await withScope(signal, async (scope) => {
      const starting = programs.map((program, index) =>
        scope.acquire(
          startBenchCluster(datacenters, port + index * portsEach, null, "redis", program),
          (cluster) => cluster.stop(),
        ),
      );
      return Promise.all((await Promise.all(starting)).map(measure));
    });
    const rows = Object.entries(before).map(([name, old]) => {
      const now = after[name] as number;
      return [name, formatNumber(old, 1), formatNumber(now, 1), formatNumber(now / old, 2)];
    });
    console.log(
      table([`Node ${process.versions.node}`, "baseline", "this build", "ratio"], rows, true),
    );
  }
});
