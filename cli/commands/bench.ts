import { writeFileSync } from "node:fs";
import { inspectStore } from "../../server/store/open.ts";
import { type ChartedRun, drawChart } from "../bench/chart.ts";
import { runLoad } from "../bench/load.ts";
import { type BenchCluster, startBenchCluster } from "../bench/local-cluster.ts";
import { type Kind, type PlannedRun, planRuns } from "../bench/plans.ts";
import { openRawClient } from "../bench/raw-client.ts";
import { type Context, clientOptions, integer, numberOf, withClient } from "../context.ts";
import { parseStore } from "../dev/stores.ts";
import { CommandError, type ExitCode, exit, UsageError } from "../exit.ts";
import { json, line, note, type Row, table } from "../output.ts";
import { durationOf } from "../time-option.ts";

type Options = {
  readonly clients: string;
  readonly rate?: string;
  readonly seconds: string;
  readonly warmUp: string;
  readonly valueBytes: string;
  readonly commands?: string;
  readonly datacenters: string;
  readonly store?: string;
  readonly port: string;
  readonly svg?: string;
  readonly hot?: string;
  readonly zipf?: string;
  readonly reads?: string;
  readonly keys?: string;
  readonly regions?: string;
};
type Target = {
  readonly token: string | null;
  readonly apis: readonly string[];
  readonly places: readonly string[];
  readonly own: BenchCluster | null;
};
/** The cost per request. It is known only if the benchmark started the cluster. */
type Cost = {
  readonly cpuUsEach: number | null;
  readonly peerBytesEach: number | null;
  /** The memory of one datacenter's Redis. */
  readonly redisBytes: number | null;
  /** The disk space of one datacenter's tables in PostgreSQL. */
  readonly postgresBytes: number | null;
};
type RunReport = ChartedRun & Cost;

const head = [
  "run",
  "where",
  "requests/s",
  "p50 ms",
  "p90 ms",
  "p99 ms",
  "p99.9 ms",
  "max ms",
  "fast",
  "refused",
  "errors",
];

/** Runs one kind of benchmark and prints what it measured. */
export const bench = (kind: Kind) => withClient<Options>((context) => run(kind, context));

/** @throws UsageError, CommandError; RequestError if the cluster to measure does not respond */
async function run(kind: Kind, context: Context<Options>): Promise<ExitCode> {
  const { options } = context;
  const runs = planRuns(kind, {
    clientsEach: options.clients
      .split(",")
      .map((each) => integer("--clients", each, { min: 1, max: 10_000 })),
    ratePerSecond:
      options.rate === undefined ? null : numberOf("--rate", options.rate, 1, 1_000_000),
    valueBytes: integer("--value-bytes", options.valueBytes, { min: 0, max: 1024 * 1024 }),
    commands: integer("--commands", options.commands ?? "1", { min: 1, max: 512 }),
    conflicts: (options.hot ?? "0").split(",").map((each) => numberOf("--hot", each, 0, 100)),
    zipf: options.zipf === undefined ? null : numberOf("--zipf", options.zipf, 0, 5),
    keys: integer("--keys", options.keys ?? "10000", { min: 1, max: 1_000_000_000 }),
    readShare: numberOf("--reads", options.reads ?? "0", 0, 1),
    prefix: `bench/${process.pid}.${Date.now().toString(36)}`,
  });
  const seconds = durationOf("--seconds", options.seconds, 0.1, 86_400);
  const warmUpSeconds = durationOf("--warm-up", options.warmUp, 0, 3_600);
  const target = await targetOf(kind, context);
  try {
    if (options.json !== true)
      note(
        `runs: ${runs.length}, each with ${warmUpSeconds} s to warm up and ${seconds} s that count`,
      );
    const reports: RunReport[] = [];
    for (const run of runs) {
      const result = await measure(run, target, { seconds, warmUpSeconds });
      reports.push(result);
      if (options.json !== true) line(table(head, rowsOf(result, target.places)));
      for (const text of result.result.errorTexts) note(`a request failed: ${text}`);
    }
    if (options.svg !== undefined)
      writeFileSync(options.svg, drawChart(`epoxy bench ${kind}`, target.places, reports));
    if (options.json === true) json({ kind, places: target.places, runs: reports.map(jsonOf) });
    return exit.done;
  } catch (error) {
    throw error instanceof CommandError
      ? error
      : new CommandError(error instanceof Error ? error.message : String(error));
  } finally {
    await target.own?.stop();
  }
}

async function targetOf(kind: Kind, { endpoints, at, options }: Context<Options>): Promise<Target> {
  // Only --api chooses a running cluster. EPOXY_API does not, because load on it could be
  // unintended.
  if (options.api !== undefined) {
    if (options.store !== undefined)
      throw new UsageError(
        "--store is for a new cluster, and --api for a running one: give only one of them",
      );
    const secure = endpoints.find((url) => url.startsWith("https:"));
    if (secure !== undefined)
      throw new UsageError(
        `the load can only be sent over http://, not to ${secure}: give an http:// address`,
      );
    for (const url of endpoints) await at(url).cluster();
    return { token: clientOptions(options).token, apis: endpoints, places: endpoints, own: null };
  }
  const { datacenters, port, regions } = options;
  const names =
    kind === "wan" ? (regions ?? "").split(",").map((name) => name.trim().toUpperCase()) : null;
  const own = await startBenchCluster(
    names?.length ?? integer("--datacenters", datacenters, { min: 1, max: 9 }),
    integer("--port", port, { min: 1, max: 65_535 }),
    names?.join(",") ?? null,
    parseStore(options.store ?? "redis"),
  );
  return {
    token: null,
    apis: own.apis,
    places: names ?? own.apis.map((_, i) => `dc-${i + 1}`),
    own,
  };
}

async function measure(
  run: PlannedRun,
  target: Target,
  times: { seconds: number; warmUpSeconds: number },
): Promise<RunReport> {
  const { token, apis, own } = target;
  const { clientsEach, ratePerSecond, makeRequest, prepare } = run;
  if (prepare !== null) await prepareKeys(target, prepare);
  const before = await spentBy(own);
  // In an open loop, a client is only a connection, and there must be enough connections.
  const connectionsEach = ratePerSecond === null ? clientsEach : Math.max(clientsEach, 64);
  const result = await runLoad({
    apis,
    token,
    clients: connectionsEach * apis.length,
    ratePerSecond,
    makeRequest,
    ...times,
  });
  const after = await spentBy(own);
  const share = times.seconds / (times.seconds + times.warmUpSeconds);
  const each = (what: keyof Spent) => {
    const from = before[what];
    const to = after[what];
    return from === null || to === null || result.all.count === 0
      ? null
      : Math.round(((to - from) * share) / result.all.count);
  };
  return {
    name: run.name,
    result,
    cpuUsEach: each("cpuUs"),
    peerBytesEach: each("peerBytes"),
    redisBytes: own?.store === "redis" ? await usedBytesOf(own) : null,
    postgresBytes: own?.store === "postgres" ? await usedBytesOf(own) : null,
  };
}

type Spent = { readonly cpuUs: number | null; readonly peerBytes: number | null };

async function spentBy(own: BenchCluster | null): Promise<Spent> {
  const cpuSeconds = own?.cpuSeconds() ?? null;
  return {
    cpuUs: cpuSeconds === null ? null : cpuSeconds * 1e6,
    peerBytes: (await own?.peerBytes()) ?? null,
  };
}

/** Writes the keys that the run needs, sixteen at a time. */
async function prepareKeys(
  { apis, token }: Target,
  { count, makeRequest }: NonNullable<PlannedRun["prepare"]>,
): Promise<void> {
  let next = 0;
  const worker = async () => {
    const client = await openRawClient(apis[0] as string, token);
    while (next < count) {
      const { path, body } = makeRequest(next++, 0);
      const response = await client.request(path, body);
      if (response.status !== 200)
        throw new CommandError(
          `the keys to read could not be written: ${response.status} ${response.body}`,
        );
    }
    client.close();
  };
  await Promise.all(Array.from({ length: 16 }, worker));
}

async function usedBytesOf({ storeUrls: [url = ""] }: BenchCluster): Promise<number> {
  return (await inspectStore(url)).usedBytes();
}

/** Scripts select a run by its name, so JSON has "clients" for every count. */
function jsonOf({ name, result, ...cost }: RunReport): object {
  return { name: name.replace("1 client each", "1 clients each"), ...cost, ...result };
}

function rowsOf(
  { name, result, cpuUsEach, peerBytesEach, redisBytes, postgresBytes }: RunReport,
  places: readonly string[],
): Row[] {
  const row = (where: string, m: (typeof result)["all"], title: string): Row => [
    ...[title, where, m.perSecond, m.p50Ms, m.p90Ms, m.p99Ms, m.p999Ms, m.maxMs],
    ...[m.fastShare === null ? "-" : `${(m.fastShare * 100).toFixed(1)} %`, m.refused, m.errors],
  ];
  const cost = [
    ...(cpuUsEach === null ? [] : [`CPU ${cpuUsEach} us each`]),
    ...(peerBytesEach === null ? [] : [`${peerBytesEach} B between datacenters each`]),
    ...(redisBytes === null ? [] : [`Redis ${(redisBytes / 2 ** 20).toFixed(1)} MiB`]),
    ...(postgresBytes === null ? [] : [`PostgreSQL ${(postgresBytes / 2 ** 20).toFixed(1)} MiB`]),
  ].join(", ");
  return [
    row("all", result.all, cost === "" ? name : `${name} (${cost})`),
    ...result.each.map((m, i) => row(places[i] ?? "", m, "")),
  ];
}
