/**
 * `npm run bench -- watchers`: what open watch streams cost one server, and its other clients. All
 * streams watch one prefix with progress events, as caches do. It needs Linux, and a limit on open
 * files above the number of streams.
 *   --watchers N,N  the numbers of streams, in rising order; default 0,1000,10000
 *   --seconds N     of each measurement of CPU time; default 10
 *   --port N        the first of some hundred; default 17700
 */
import { once } from "node:events";
import { readdirSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { startBenchCluster } from "../cli/bench/local-cluster.ts";
import { cpuSecondsOf } from "../cli/bench/process-usage.ts";
import { createClient } from "../epoxy-client/src/client.ts";
import { readOptions } from "../scripts/options.mjs";
import { quantile } from "../sim/lab/quantile.ts";

const options = readOptions(import.meta.url, {
  watchers: { type: "string", default: "0,1000,10000" },
  seconds: { type: "string", default: "10" },
  port: { type: "string", default: "17700" },
});
const phaseMs = 1_000 * Number(options.seconds);
const writesPerSecond = 100;
const events = 9;

const cluster = await startBenchCluster(1, Number(options.port));
const [api = ""] = cluster.apis;
const client = createClient({ endpoints: [api] });
const streams: Socket[] = [];
let onEvent = () => {};

/** A bare socket, so that the readers take little of the machine. */
async function openStream(): Promise<void> {
  const { hostname, host, port } = new URL(api);
  const socket = connect(Number(port), hostname);
  streams.push(socket);
  socket.write(`GET /v1/watch?prefix=flags/&progress=true HTTP/1.1\r\nhost: ${host}\r\n\r\n`);
  const [head] = await once(socket, "data");
  if (!head.includes("HTTP/1.1 200")) throw new Error(`a watch was refused: ${head}`);
  socket.on("data", (chunk: Buffer) => chunk.includes("event: put") && onEvent());
}

async function coresDuring(work: () => Promise<unknown>): Promise<string> {
  const usedMs = () => 1_000 * (cpuSecondsOf(cluster.servers, []) ?? Number.NaN);
  const [beforeMs, startMs] = [usedMs(), performance.now()];
  await work();
  return ((usedMs() - beforeMs) / (performance.now() - startMs)).toFixed(2);
}

async function timeOf(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await work();
  return performance.now() - startMs;
}

/** Resolves when every stream has the event. */
async function writeToAll(): Promise<void> {
  let left = streams.length;
  const delivered = new Promise<void>((resolve) => {
    onEvent = () => --left === 0 && resolve();
  });
  await client.put("flags/dark-mode", "on");
  if (streams.length > 0) await delivered;
}

/** Writes keys that nobody watches at a fixed rate, and returns the latencies. */
async function writeElsewhere(): Promise<number[]> {
  return Promise.all(
    Array.from({ length: (phaseMs / 1_000) * writesPerSecond }, async (_, i) => {
      await sleep((1_000 * i) / writesPerSecond);
      return timeOf(() => client.put(`other/${i}`, "v"));
    }),
  );
}

const msAt = (all: number[], share: number) =>
  Math.round(
    quantile(
      all.toSorted((a, b) => a - b),
      share,
    ),
  );

try {
  await writeElsewhere();
  console.log(
    `| watchers | memory, MiB | open files | cores, idle | cores at ${writesPerSecond} other writes/s | their p50 / p99, ms | one event to all, p50 ms |\n${"| --: ".repeat(7)}|`,
  );
  for (const count of options.watchers.split(",").map(Number)) {
    while (streams.length < count)
      await Promise.all(Array.from({ length: Math.min(200, count - streams.length) }, openStream));
    await sleep(2_000);
    const idle = await coresDuring(() => sleep(phaseMs));
    let writesMs: number[] = [];
    const busy = await coresDuring(async () => {
      writesMs = await writeElsewhere();
    });
    const eventsMs: number[] = [];
    for (let i = 0; i < events; i++, await sleep(300)) eventsMs.push(await timeOf(writeToAll));
    const cells = [
      count,
      Math.round(cluster.rssMiB()[0] ?? 0),
      readdirSync(`/proc/${cluster.servers[0]}/fd`).length,
      idle,
      busy,
      `${msAt(writesMs, 0.5)} / ${msAt(writesMs, 0.99)}`,
      msAt(eventsMs, 0.5),
    ];
    console.log(`| ${cells.join(" | ")} |`);
  }
} finally {
  for (const socket of streams) socket.destroy();
  await client.close();
  await cluster.stop();
}
