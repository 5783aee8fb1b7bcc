/**
 * What blocked queries cost a gateway: its memory, its CPU time for writes that match none of them,
 * and the time to wake one.
 */
import { randomUUID } from "node:crypto";
import { cpuSecondsOf, rssMiBOf } from "../../cli/bench/process-usage.ts";
import { until } from "../../cli/dev/join.ts";
import { table } from "../../cli/output.ts";
import { formatSpread } from "../paired/report.ts";
import { inTurn, median, ratios } from "../paired/rounds.ts";
import { type Scope, withScope } from "../paired/run.ts";
import {
  type Apis,
  connect,
  forSeconds,
  repeat,
  type Send,
  startApis,
  timeMs,
  value,
} from "./cluster.ts";

const clients = 16;
const wakeUps = 20;
/** More connections at once would overflow the listen backlog. */
const batchSize = 250;
/** Only guards against a hang. */
const timeoutMs = 60_000;

type Settings = Readonly<
  Record<"queries" | "rounds" | "writes" | "warmUpSeconds" | "port", number>
>;
/** Has one value of each figure for each round. */
type Level = { readonly count: number } & Record<"cpuUs" | "rssMiB" | "wakeMs", number[]>;

export async function measureBlocked(
  scope: Scope,
  { queries, rounds, writes, warmUpSeconds, port }: Settings,
): Promise<void> {
  const apis = await startApis(scope, { datacenters: 1, port });
  const { gateway, pid } = apis;
  const paths: string[] = [];
  const addQuery = async (n: number): Promise<void> => {
    await gateway("PUT", keyPath(n), value);
    paths[n] = await blockingPath(gateway, n);
  };
  await repeat(clients, (n) => n < queries, addQuery);
  // These keys lie between those of the queries.
  const write = (n: number) => gateway("PUT", `/v1/kv/app/${n % queries}-${randomUUID()}`, value);
  await repeat(clients, forSeconds(warmUpSeconds), write);

  const cpuUs = (): number => 1e6 * (cpuSecondsOf([pid], []) ?? Number.NaN);
  const levels = [0, Math.round(queries / 10), queries].map(
    (count): Level => ({ count, cpuUs: [], rssMiB: [], wakeMs: [] }),
  );
  for (let round = 0; round < rounds; round++) {
    for (const level of inTurn(levels, round)) {
      await whileBlocked(scope.signal, apis, paths.slice(0, level.count), async () => {
        level.wakeMs.push(await wakeUpMs(gateway, queries));
        const before = cpuUs();
        await repeat(clients, (n) => n < writes, write);
        level.cpuUs.push((cpuUs() - before) / writes);
        level.rssMiB.push(rssMiBOf(pid));
      });
    }
  }
  const rows = levels.map(({ count, cpuUs, rssMiB, wakeMs }) => [
    count,
    // Freed memory stays resident, so only the first round, in which the count rises, separates the
    // levels.
    rssMiB[0] ?? 0,
    formatSpread(cpuUs),
    formatSpread(ratios(cpuUs, levels[0]?.cpuUs ?? []), 2),
    formatSpread(wakeMs, 1),
  ]);
  console.log(
    `\nOne gateway, with half of the queries on prefixes: median (range) of ${rounds} rounds of ${writes} writes by ${clients} clients.`,
  );
  console.log(
    table(
      [
        "unmatched queries",
        "resident MiB",
        "CPU per write, us",
        "ratio within a round",
        "write and wake-up, ms",
      ],
      rows,
      true,
    ),
  );
  console.log(
    `The most resident memory in any round: ${Math.max(...levels.flatMap(({ rssMiB }) => rssMiB))} MiB`,
  );
}

function keyPath(n: number): string {
  return `/v1/kv/app/${n}/key`;
}

/** A query that waits for a change of key `n`, or of its prefix if `n` is odd. */
async function blockingPath(gateway: Send, n: number): Promise<string> {
  const path = n % 2 === 0 ? `${keyPath(n)}?wait=10m` : `/v1/kv/app/${n}/?recurse&wait=10m`;
  return `${path}&index=${(await gateway("GET", path)).version}`;
}

/** @throws Error if one of the queries returns before `measure` has ended */
function whileBlocked(
  signal: AbortSignal,
  { gateway, url }: Apis,
  paths: readonly string[],
  measure: () => Promise<void>,
): Promise<void> {
  // Each scope adds a listener to its signal, so each gets a signal of its own.
  return withScope(AbortSignal.any([signal]), async (scope) => {
    let failure: unknown = null;
    const fail = (error: unknown): void => {
      failure ??= error;
    };
    const untilBlocked = (count: number): Promise<void> =>
      until({ deadlineMs: performance.now() + timeoutMs, signal }, async () => {
        if (failure !== null) throw failure;
        return (await gateway("GET", "/metrics")).text.includes(
          `\nepoxy_consul_blocked_queries ${count}\n`,
        );
      });
    await untilBlocked(0);
    for (let first = 0; first < paths.length; first += batchSize) {
      const send = connect(scope, url);
      const batch = paths.slice(first, first + batchSize);
      for (const path of batch)
        send("GET", path).then(() => fail(new Error(`${path} returned without a change`)), fail);
      await untilBlocked(first + batch.length);
      // A query counts as blocked during its first read. This list queues behind those reads.
      await blockingPath(gateway, 1);
    }
    await measure();
    await untilBlocked(paths.length);
  });
}

/**
 * The median time from the start of a write to the response of the query that it matches.
 * @param first the first unused key
 */
async function wakeUpMs(gateway: Send, first: number): Promise<number> {
  const samples: number[] = [];
  for (let n = first; n < first + wakeUps; n++) {
    const write = () => gateway("PUT", keyPath(n), randomUUID());
    await write();
    const woken = gateway("GET", await blockingPath(gateway, n));
    // Two reads in sequence outlast the query's own first read.
    for (let read = 0; read < 2; read++) await Promise.race([woken, blockingPath(gateway, n)]);
    samples.push(await timeMs(() => Promise.all([write(), woken])));
  }
  return median(samples);
}
