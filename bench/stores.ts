/**
 * `npm run bench -- stores`: the latency of one client's write and the throughput of 64 clients,
 * with a cluster on this machine for each store. Clients write new 24-byte keys with 256-byte
 * values. After a warm-up the clusters take turns, and the others are paused.
 *   --citus URL         also measure this Citus. Each datacenter gets a schema of its own there,
 *                       which is dropped at the end
 *   --external URL      the same for any other database with PostgreSQL's protocol
 *   --datacenters N     of each cluster; default 3
 *   --warmup-seconds N  for each cluster; default 30
 *   --rounds N          default 5
 *   --seconds N         of each measurement; default 4
 *   --port N            the first of some hundred; default 18100
 */
import { randomBytes } from "node:crypto";
import { setCommands } from "../cli/bench/keys.ts";
import type { Measured } from "../cli/bench/load.ts";
import { integer, numberOf } from "../cli/context.ts";
import { limits } from "../cli/dev/layout.ts";
import { UsageError } from "../cli/exit.ts";
import { table } from "../cli/output.ts";
import { readOptions } from "../scripts/options.mjs";
import { isPostgresUrl } from "../store/postgres/url.ts";
import {
  describeHardware,
  describeLoadAverage,
  formatDatacenters,
  formatNumber,
  formatSpread,
} from "./paired/report.ts";
import { inTurn, ratios, runClosedLoop } from "./paired/rounds.ts";
import { runBenchmark, type Scope, withScope } from "./paired/run.ts";
import {
  type PausedCluster,
  type StoreChoice,
  startPausedCluster,
} from "./stores/paused-cluster.ts";

type Figure = "p50Ms" | "perSecond";
type Candidate = { readonly name: string; readonly store: StoreChoice };
/** Has one value of each figure for each round. */
type Results = Candidate & Record<Figure, number[]> & { readonly cluster: PausedCluster };

const options = readOptions(import.meta.url, {
  citus: { type: "string" },
  external: { type: "string" },
  datacenters: { type: "string", default: "3" },
  rounds: { type: "string", default: "5" },
  seconds: { type: "string", default: "4" },
  "warmup-seconds": { type: "string", default: "30" },
  port: { type: "string", default: "18100" },
});
const clients = 64;
const value = randomBytes(128).toString("hex");
/**
 * A resumed cluster reconnects and restarts its Temporal workers, which takes about two seconds.
 */
const resumeSeconds = 3;
const figures = [
  { figure: "p50Ms", title: "one client's write, p50 in ms", digits: 2 },
  { figure: "perSecond", title: `writes a second, ${clients} clients`, digits: 0 },
] as const;

/** Redis is first, as the baseline. */
function candidatesOf({ citus, external }: typeof options): Candidate[] {
  return [
    { name: "Redis", store: "redis" },
    { name: "PostgreSQL", store: "postgres" },
    ...(citus === undefined ? [] : [{ name: "Citus", store: externalAt("--citus", citus) }]),
    ...(external === undefined
      ? []
      : [{ name: "external", store: externalAt("--external", external) }]),
  ];
}

function externalAt(option: string, url: string): StoreChoice {
  if (!isPostgresUrl(url) || !URL.canParse(url))
    throw new UsageError(`${option} must be a postgres:// URL`);
  return { url };
}

function write(
  { apis }: PausedCluster,
  clients: number,
  warmUpSeconds: number,
  seconds: number,
): Promise<Measured> {
  const makeRequest = () => setCommands([randomBytes(12).toString("hex")], value);
  return runClosedLoop({ apis, clients, warmUpSeconds, seconds, makeRequest });
}

function summaryOf(all: readonly Results[]): string {
  const rows = figures.flatMap(({ figure, title, digits }) =>
    all.map((each, index) => {
      const row = [title, each.name, formatSpread(each[figure], digits)];
      if (index === 0) return row;
      const paired = ratios(each[figure], all[0]?.[figure] ?? []);
      return [...row, formatSpread(paired, 2)];
    }),
  );
  return table(["what", "store", "median (range)", "ratio within a round"], rows, true);
}

async function compareStores(scope: Scope): Promise<void> {
  const candidates = candidatesOf(options);
  const datacenters = integer("--datacenters", options.datacenters, {
    min: 1,
    max: limits.datacenters,
  });
  const rounds = integer("--rounds", options.rounds, { min: 1, max: 1_000 });
  const seconds = numberOf("--seconds", options.seconds, 0.1, 3_600);
  const warmUpSeconds = numberOf("--warmup-seconds", options["warmup-seconds"], 0.1, 3_600);
  const port = integer("--port", options.port, { min: 1_024, max: 65_000 });
  console.log(`${describeHardware()}, ${describeLoadAverage()}`);
  console.log(
    `${formatDatacenters(datacenters)} for each store, new 24-byte keys, 256-byte values, ${rounds} rounds of ${seconds} s`,
  );

  // Ten for Temporal, and ten for each datacenter.
  const portsEach = 10 * (datacenters + 1);
  const all: Results[] = [];
  for (const [index, candidate] of candidates.entries()) {
    const cluster = await startPausedCluster(scope, candidate.store, {
      datacenters,
      port: port + portsEach * index,
    });
    await cluster.whileResumed(() => write(cluster, clients, warmUpSeconds / 2, warmUpSeconds / 2));
    console.log(`${candidate.name} is warm: ${cluster.database}`);
    all.push({ ...candidate, cluster, p50Ms: [], perSecond: [] });
  }
  for (let round = 0; round < rounds; round++) {
    for (const { name, cluster, p50Ms, perSecond } of inTurn(all, round)) {
      await cluster.whileResumed(async () => {
        const many = await write(cluster, clients, Math.min(resumeSeconds, warmUpSeconds), seconds);
        const one = await write(cluster, 1, seconds / 4, seconds);
        p50Ms.push(one.p50Ms);
        perSecond.push(many.perSecond);
        const refused = many.refused === 0 ? "" : `, ${many.refused} refused`;
        console.log(
          `round ${round + 1}, ${name}: p50 ${one.p50Ms} ms, ${formatNumber(many.perSecond)} writes a second${refused}`,
        );
      });
    }
  }
  console.log(`\n${summaryOf(all)}\n\nAt the end: ${describeLoadAverage()}`);
}

await runBenchmark((signal) => withScope(signal, compareStores));
