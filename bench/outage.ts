/**
 * `npm run bench -- outage`: one region of three is down while the others write ten times the
 * capacity of their stores to the log. It exits with an error if a write fails, or if the region
 * does not return by itself. The capacity is the maxmemory of Redis, or `storeCapacity`.
 *   --stores A,B      default redis,postgres
 *   --capacity-mib N  of each store; default 64
 *   --times N         capacities; default 10
 *   --seconds N       the shortest outage, which paces the writes; default 300
 *   --port N          the first of some hundred; default 19300
 */

import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { integer } from "../cli/context.ts";
import { type LocalCluster, startCluster } from "../cli/dev/cluster.ts";
import { apiUrl, type DatacenterPlace, redisUrl, storeUrl } from "../cli/dev/layout.ts";
import type { StoreKind } from "../cli/dev/stores.ts";
import { CommandError } from "../cli/exit.ts";
import { reportCounts } from "../scripts/counts.mjs";
import { readOptions } from "../scripts/options.mjs";
import { inspectStore } from "../server/store/open.ts";
import { inspectRedis } from "../store/redis/inspect.ts";
import { connect, repeat, type Send, timeMs } from "./consul/cluster.ts";
import { untilReady } from "./paired/ready.ts";
import { describeHardware, describeLoadAverage } from "./paired/report.ts";
import { runBenchmark, type Scope, withScope } from "./paired/run.ts";

const options = readOptions(import.meta.url, {
  stores: { type: "string", default: "redis,postgres" },
  "capacity-mib": { type: "string", default: "64" },
  times: { type: "string", default: "10" },
  seconds: { type: "string", default: "300" },
  port: { type: "string", default: "19300" },
});

const MIB = 2 ** 20;
const VALUE_BYTES = 200_000;
const CLIENTS = 4;
const STORE_TIMEOUT_MS = 60_000;

type Settings = {
  readonly capacityBytes: number;
  readonly times: number;
  readonly seconds: number;
  readonly port: number;
};
type Load = {
  readonly writes: number;
  readonly failures: readonly string[];
  readonly slowestMs: number;
};

/**
 * Each proposal increments a counter, and has a large write whose condition fails. So the log
 * grows, but the change stream does not: its limit does not shrink with the capacity. No request is
 * retried.
 */
async function writeLog(
  survivors: readonly Send[],
  { capacityBytes, times, seconds }: Settings,
): Promise<Load> {
  const writes = Math.ceil((times * capacityBytes) / VALUE_BYTES);
  // Random, because PostgreSQL compresses large values.
  const newValue = randomBytes(VALUE_BYTES).toString("base64").slice(0, VALUE_BYTES);
  const failures: string[] = [];
  const startMs = performance.now();
  let slowestMs = 0;
  const write = async (n: number): Promise<void> => {
    await sleep(Math.max(0, startMs + (1_000 * seconds * n) / writes - performance.now()));
    const commands = [
      { kind: "add", key: "writes", delta: 1 },
      { kind: "checkAndSet", key: `absent/${n}`, expectOneOf: ["never"], newValue },
    ];
    const send = survivors[n % survivors.length] as Send;
    const sending = send("POST", "/v1/proposals", JSON.stringify({ commands }), {
      "content-type": "application/json",
    });
    const ms = await timeMs(() => sending.catch((error: Error) => failures.push(error.message)));
    slowestMs = Math.max(slowestMs, ms);
  };
  await repeat(CLIENTS, (n) => n < writes, write);
  return { writes, failures, slowestMs };
}

async function peakBytesDuring(place: DatacenterPlace, work: Promise<unknown>): Promise<number> {
  const store = await inspectStore(storeUrl(place), STORE_TIMEOUT_MS);
  const ended = work.then(() => true);
  let peakBytes = 0;
  do peakBytes = Math.max(peakBytes, await store.usedBytes());
  while (!(await Promise.race([ended, sleep(500, false)])));
  return peakBytes;
}

async function startLimited(
  scope: Scope,
  store: StoreKind,
  { capacityBytes, port }: Settings,
): Promise<LocalCluster> {
  const starting = startCluster({
    datacenters: 3,
    stores: [store, store, store],
    port,
    restart: false,
    signal: scope.signal,
  });
  const cluster = await scope.acquire(starting, (started) => started.stop());
  for (const place of store === "redis" ? cluster.layout.datacenters : [])
    await inspectRedis(redisUrl(place), STORE_TIMEOUT_MS).call(
      "CONFIG",
      "SET",
      "maxmemory",
      `${capacityBytes}`,
    );
  return cluster;
}

async function measure(scope: Scope, store: StoreKind, settings: Settings): Promise<number> {
  const cluster = await startLimited(scope, store, settings);
  const [first, second, absent] = cluster.layout.datacenters as [
    DatacenterPlace,
    DatacenterPlace,
    DatacenterPlace,
  ];
  const survivors = [first, second].map((place) => connect(scope, apiUrl(place)));
  await cluster.killDatacenter(absent.number);
  const writing = writeLog(survivors, settings);
  const [{ writes, failures, slowestMs }, outageMs, peakBytes] = await Promise.all([
    writing,
    timeMs(() => writing),
    peakBytesDuring(first, writing),
  ]);
  let truncations = 0;
  for (const send of survivors)
    truncations += Number(
      /^epoxy_log_truncations_total (\d+)/m.exec((await send("GET", "/metrics")).text)?.[1] ?? 0,
    );
  const mib = (bytes: number): string => `${Math.round(bytes / MIB)} MiB`;
  console.log(`\n${store}, with a capacity of ${mib(settings.capacityBytes)}`);
  console.log(
    `  outage: ${Math.round(outageMs / 1_000)} s, ${mib(writes * VALUE_BYTES)} of values in the log`,
  );
  console.log(
    `  writes: ${writes}, of which ${failures.length} failed; the slowest took ${Math.round(slowestMs)} ms`,
  );
  console.log(
    `  a survivor's store: at most ${mib(peakBytes)}; truncations of the log: ${truncations}`,
  );
  if (failures.length > 0) throw new CommandError(`the first write that failed: ${failures[0]}`);

  const returnMs = await timeMs(() =>
    cluster.reviveDatacenter(absent.number).then(() => untilReady([apiUrl(absent)], scope.signal)),
  );
  const { text } = await connect(scope, apiUrl(absent))("GET", "/v1/kv/writes?read=local");
  if (Number(text) !== writes)
    throw new CommandError(`the region is ready with ${text} of ${writes} writes`);
  console.log(
    `  return: ready ${(returnMs / 1_000).toFixed(1)} s after its start, with all writes`,
  );
  return writes;
}

await runBenchmark(async (signal) => {
  const stores = options.stores.split(",").map((name): StoreKind => {
    if (name === "redis" || name === "postgres") return name;
    throw new CommandError(`--stores takes redis and postgres, not ${name}`);
  });
  const settings: Settings = {
    capacityBytes:
      MIB * integer("--capacity-mib", options["capacity-mib"], { min: 16, max: 65_536 }),
    times: integer("--times", options.times, { min: 1, max: 1_000 }),
    seconds: integer("--seconds", options.seconds, { min: 1, max: 86_400 }),
    port: integer("--port", options.port, { min: 1_024, max: 65_000 }),
  };
  // A local cluster removes the store's settings from the environment of its processes, so each
  // sets this one as it starts.
  const preload = `--import=data:text/javascript,process.env.EPOXY_STORE_CAPACITY=${settings.capacityBytes}`;
  process.env["NODE_OPTIONS"] = `${process.env["NODE_OPTIONS"] ?? ""} ${preload}`;
  console.log(`${describeHardware()}, ${describeLoadAverage()}`);
  let writes = 0;
  for (const store of stores)
    writes += await withScope(signal, (scope) => measure(scope, store, settings));
  reportCounts({ writes });
});
