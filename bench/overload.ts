/**
 * `npm run bench -- overload`: how three datacenters on this machine behave under twice the load
 * that they can handle. Closed-loop clients measure the peak. Then open-loop load runs at half of
 * it, at twice it, and at half of it again. The requests are set commands on fresh keys with
 * 64-byte values.
 *   --commands N        in each request; default 1
 *   --seconds N         of overload; default 20
 *   --factor N          times the peak; default 2
 *   --warmup-seconds N  of closed loops before the peak is taken; default 80
 *   --callers N         closed-loop clients; default 256
 *   --port N            the first of some hundred; default 17500
 *   --throttled         throttles requests that would be rejected, as epoxy/client does
 *   --report FILE       adds the run to this Markdown file
 */
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { poissonArrivals, runLoad } from "../cli/bench/load.ts";
import { type BenchCluster, startBenchCluster } from "../cli/bench/local-cluster.ts";
import { openRawClient, type RawClient } from "../cli/bench/raw-client.ts";
import { systemRuntime } from "../epoxy-client/src/core/runtime.ts";
import {
  createThrottle,
  type Sent,
  type Throttle,
} from "../epoxy-client/src/transport/throttle.ts";
import { readOptions } from "../scripts/options.mjs";
import { quantile } from "../sim/lab/quantile.ts";

const options = readOptions(import.meta.url, {
  factor: { type: "string", default: "2" },
  seconds: { type: "string", default: "20" },
  // A new server has half the throughput that it has 30 s later, and after a minute it begins to
  // prune.
  "warmup-seconds": { type: "string", default: "80" },
  callers: { type: "string", default: "256" },
  commands: { type: "string", default: "1" },
  port: { type: "string", default: "17500" },
  throttled: { type: "boolean", default: false },
  report: { type: "string" },
});
const value = "v".repeat(64);
const factor = Number(options.factor);
const commandsEach = Number(options.commands);
/**
 * The connection limit of the open-loop load. A request that finds no free connection is counted
 * and not sent.
 */
const connectionsMax = 9_000;
const windowMs = 500;
const normalFactor = 2;

/** A connection, and the client-side throttle for its server. */
type Client = { readonly connection: RawClient; readonly throttle: Throttle };
type Window = {
  ok: number;
  refused: number;
  /** Requests dropped by the client-side throttle. */
  heldBack: number;
  unknown: number;
  notSent: number;
  readonly latenciesMs: number[];
  readonly refusedMs: number[];
};
type Phase = {
  readonly seconds: number;
  readonly windows: readonly Window[];
  readonly retryAfter: number;
  readonly rssMiBMax: number;
};

const header = `# Overload

Each row is one run of \`npm run bench -- overload --report FILE\`, with three datacenters and the load on one machine. Closed-loop clients measure the peak. An open-loop load then runs at half the peak, above the peak, and at half again.

Goodput counts responses with status 200. A refused request got 429 or 503, and one that was held back was dropped by the client-side throttle (\`--throttled\`). A request is not sent if all ${connectionsMax} connections are busy. The cluster is normal again once it refuses nothing for two seconds, with a p50 of at most twice that before the overload.

| date | commit | commands each | peak/s | asked/s | goodput/s | refused | unknown | not sent | p50 / p99 ms at half | p50 / p99 ms over | p99 ms of a refusal | largest RSS of a server, MiB: before / over / after | normal again, s |
| --- | --- | --- | --- | --- | --- | --- | --- | --- | --- | --- | --- | --- | --- |
`;
const newWindow = (): Window => ({
  ok: 0,
  refused: 0,
  heldBack: 0,
  unknown: 0,
  notSent: 0,
  latenciesMs: [],
  refusedMs: [],
});
let fresh = 0;

function proposal(): string {
  const commands = Array.from({ length: commandsEach }, () => ({
    kind: "set",
    key: `over/${process.pid}/${fresh++}`,
    value,
  }));
  return JSON.stringify({ commands });
}

async function openLoop(
  cluster: BenchCluster,
  free: Client[],
  perSecond: number,
  seconds: number,
): Promise<Phase> {
  const windows: Window[] = [];
  const startMs = performance.now();
  const windowNow = (): Window => {
    const at = Math.floor((performance.now() - startMs) / windowMs);
    while (windows.length <= at) windows.push(newWindow());
    return windows[at] as Window;
  };
  let rssMiBMax = 0;
  let retryAfter = 0;
  const send = async (client: Client, sent: Sent | undefined, dueMs: number) => {
    // A broken connection is not reused.
    const response = await client.connection.request("/v1/proposals", proposal()).catch(() => null);
    const window = windowNow();
    sent?.end(response?.status === 429);
    if (response === null) return void window.unknown++;
    const ms = performance.now() - dueMs;
    if (response.status === 200) {
      window.ok++;
      window.latenciesMs.push(ms);
    } else if (response.status === 429 || response.status === 503) {
      window.refused++;
      window.refusedMs.push(ms);
      if (response.body.includes('"retryAfterSeconds"')) retryAfter++;
    } else window.unknown++;
    free.push(client);
  };
  const look = () => {
    rssMiBMax = Math.max(rssMiBMax, ...cluster.rssMiB());
  };
  look();
  const looking = setInterval(look, 1_000);
  const isRunning = () => performance.now() - startMs < seconds * 1_000;
  await poissonArrivals(perSecond, isRunning, (dueMs) => {
    const client = free.shift();
    if (client === undefined) return void windowNow().notSent++;
    const sent = options.throttled ? client.throttle.begin() : undefined;
    if (sent === null) {
      windowNow().heldBack++;
      free.push(client);
      return;
    }
    void send(client, sent, dueMs);
  });
  clearInterval(looking);
  return {
    seconds,
    windows: windows.slice(0, Math.floor((seconds * 1_000) / windowMs)),
    retryAfter,
    rssMiBMax,
  };
}

function roundedQuantile(numbers: readonly number[], share: number): number {
  return Math.round(
    quantile(
      [...numbers].sort((a, b) => a - b),
      share,
    ),
  );
}

function summarize({ seconds, windows, retryAfter, rssMiBMax }: Phase) {
  const sum = (of: (window: Window) => number) =>
    windows.reduce((all, window) => all + of(window), 0);
  const latencies = windows.flatMap(({ latenciesMs }) => latenciesMs);
  return {
    okPerSecond: Math.round(sum(({ ok }) => ok) / seconds),
    refused: sum(({ refused }) => refused),
    heldBack: sum(({ heldBack }) => heldBack),
    retryAfter,
    unknown: sum(({ unknown }) => unknown),
    notSent: sum(({ notSent }) => notSent),
    p50Ms: roundedQuantile(latencies, 0.5),
    p99Ms: roundedQuantile(latencies, 0.99),
    refusedP99Ms: roundedQuantile(
      windows.flatMap(({ refusedMs }) => refusedMs),
      0.99,
    ),
    rssMiBMax,
  };
}

/**
 * The recovery time: seconds from the end of the overload until two in a row have normal latency
 * and no rejections, or null.
 */
function secondsUntilNormal(after: Phase, normalP50Ms: number): number | null {
  const inARow = 2_000 / windowMs;
  const isNormalFrom = (first: number) => {
    const windows = after.windows.slice(first, first + inARow);
    return (
      windows.length === inARow &&
      windows.every(({ refused, heldBack, unknown }) => refused + heldBack + unknown === 0) &&
      roundedQuantile(
        windows.flatMap(({ latenciesMs }) => latenciesMs),
        0.5,
      ) <=
        normalFactor * normalP50Ms
    );
  };
  const first = after.windows.findIndex((_, i) => isNormalFrom(i));
  return first < 0 ? null : (first * windowMs) / 1_000;
}

function commitOf(): string {
  return execFileSync("git", ["rev-parse", "--short", "HEAD"], { encoding: "utf8" }).trim();
}

const cluster = await startBenchCluster(3, Number(options.port));
try {
  const seconds = Number(options.seconds);
  const { all } = await runLoad({
    apis: cluster.apis,
    clients: Number(options.callers),
    ratePerSecond: null,
    warmUpSeconds: Number(options["warmup-seconds"]),
    seconds: 20,
    makeRequest: () => ({ path: "/v1/proposals", body: proposal() }),
  });
  const peak = all.perSecond;
  console.log(`peak: ${peak} proposals/s in ${options.callers} closed loops`);
  const servers = cluster.apis.map((api) => ({
    api,
    throttle: createThrottle(systemRuntime.nowMs),
  }));
  const free = await Promise.all(
    Array.from({ length: connectionsMax }, async (_, i) => {
      const { api, throttle } = servers[i % servers.length] as (typeof servers)[number];
      return { connection: await openRawClient(api), throttle };
    }),
  );
  const phases = [];
  for (const [name, rate, length] of [
    ["half", peak / 2, 10],
    ["overload", peak * factor, seconds],
    ["after", peak / 2, 15],
  ] as const) {
    const phase = await openLoop(cluster, free, rate, length);
    phases.push({ name, rate: Math.round(rate), phase, figures: summarize(phase) });
    console.log(
      `${name}: ${Math.round(rate)} requests/s for ${length} s: ${JSON.stringify(summarize(phase))}`,
    );
  }
  const [half, over, after] = phases;
  if (half === undefined || over === undefined || after === undefined)
    throw new Error("a phase is missing");
  const normal = secondsUntilNormal(after.phase, half.figures.p50Ms);
  const goodput = over.figures.okPerSecond / peak;
  console.log(
    `goodput at ${factor} times the peak: ${Math.round(goodput * 100)} %; normal again after ${normal ?? "more than 15"} s`,
  );
  if (options.report !== undefined) {
    const o = over.figures;
    const head = existsSync(options.report) ? readFileSync(options.report, "utf8") : header;
    const cells = [
      ...[
        new Date().toISOString().slice(0, 16),
        commitOf(),
        commandsEach,
        peak,
        over.rate,
        `${o.okPerSecond} (${Math.round(goodput * 100)} %)`,
      ],
      ...[
        options.throttled ? `${o.refused}, held back ${o.heldBack}` : o.refused,
        o.unknown,
        o.notSent,
        `${half.figures.p50Ms} / ${half.figures.p99Ms}`,
        `${o.p50Ms} / ${o.p99Ms}`,
        o.refusedP99Ms,
      ],
      ...[
        `${half.figures.rssMiBMax} / ${o.rssMiBMax} / ${after.figures.rssMiBMax}`,
        normal ?? "> 15",
      ],
    ];
    writeFileSync(options.report, `${head.trimEnd()}\n| ${cells.join(" | ")} |\n`);
  }
} finally {
  await cluster.stop();
}
