/**
 * `npm run bench -- instructions`: counts the instructions of a fixed workload, so that small gains
 * show even on a busy machine. One process runs the routes, the replicas and the peer streams of
 * three datacenters on a virtual clock, under cachegrind. Their Redis is counted apart. The kernel,
 * workers, the optimizing compiler and major garbage collections are not counted. It needs
 * valgrind.
 *   --only A,B      of the workloads crowd (a write among 64 clients), write (one client), read,
 *                   batch (a key among 500) and ascending (the same in order); default all
 *   --scale X       multiplies the number of requests; default 1
 *   --overwrite     writes existing keys instead of new ones
 *   --omit-previous-values   runs the servers with this setting
 *   --watch         one watcher of all keys is connected to the first server, which a single client
 *                   uses. The count includes its events, and fails if any is missing. The cost of
 *                   waking it depends on the writes a second in virtual time: 400 for `write`, and
 *                   3,300 for `crowd`
 *   --json          prints the counts as JSON
 *   --profile DIR   runs without valgrind, and writes a CPU profile of each workload to this folder
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import type { Duplex } from "node:stream";
import { CommandError, UsageError } from "../cli/exit.ts";
import { table } from "../cli/output.ts";
import { readOptions } from "../scripts/options.mjs";
import { type Counter, createCounter, noCounter } from "./instructions/cachegrind.ts";
import { compile } from "./instructions/compile.ts";
import { type Control, decodeControl, type Plan } from "./instructions/counted/control.ts";
import { scaled, type Workload, workloads } from "./instructions/counted/workloads.ts";
import { startRedis } from "./instructions/redis.ts";
import { startRelay } from "./instructions/relay.ts";
import { formatNumber } from "./paired/report.ts";
import { runBenchmark, type Scope, withScope } from "./paired/run.ts";

type Counts = { readonly servers: number; readonly redis: number };

const options = readOptions(import.meta.url, {
  only: { type: "string", default: workloads.map(({ name }) => name).join(",") },
  scale: { type: "string", default: "1" },
  overwrite: { type: "boolean", default: false },
  "omit-previous-values": { type: "boolean", default: false },
  watch: { type: "boolean", default: false },
  json: { type: "boolean", default: false },
  profile: { type: "string" },
});

/**
 * V8 compiles and collects on the main thread, and decides nothing by the time. The old generation
 * is not collected during a count, since one major collection would change it by a tenth.
 */
const predictable = [
  "--predictable",
  "--expose-gc",
  "--min-semi-space-size=16",
  "--max-semi-space-size=16",
  "--initial-old-space-size=3000",
  "--max-old-space-size=4000",
  "--no-incremental-marking",
  "--no-memory-reducer",
  // Optimizes a function after half of the usual calls, which shortens the warm-up.
  process.versions.node.startsWith("20.")
    ? "--interrupt-budget=33000"
    : "--invocation-count-for-turbofan=1500",
];

function chosenWorkloads(): Workload[] {
  const scale = Number(options.scale);
  if (!(scale > 0 && scale <= 5))
    throw new UsageError(`--scale must be a number above 0 and at most 5, not "${options.scale}"`);
  return options.only.split(",").map((name) => {
    const found = workloads.find((workload) => workload.name === name);
    if (found === undefined)
      throw new UsageError(
        `there is no workload "${name}"; there are ${workloads.map((each) => each.name).join(", ")}`,
      );
    return scaled(found, scale);
  });
}

/** @returns the counts before and after the measured requests of each workload, in turn */
async function run(
  scope: Scope,
  chosen: readonly Workload[],
  profiles: string | null,
): Promise<Counts[]> {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-count-"));
  scope.defer(() => rmSync(folder, { recursive: true, force: true }));
  const counterOf = (name: string): Counter =>
    profiles === null ? createCounter(join(folder, name)) : noCounter;
  const serversCounter = counterOf("servers");
  const redisCounter = counterOf("redis");
  const program = compile(scope);
  const redis = await startRedis(scope, folder, redisCounter);
  const relay = await startRelay(scope, folder, redis.path);
  const { overwrite, watch, "omit-previous-values": omitPreviousValues } = options;
  const plan: Plan = {
    folder,
    storeUrls: relay.urls,
    workloads: chosen,
    overwrite,
    watch,
    omitPreviousValues,
    profiles,
  };
  const [command = "", ...args] = serversCounter.command([
    process.execPath,
    ...predictable,
    program,
    JSON.stringify(plan),
  ]);
  const child = spawn(command, args, { stdio: ["ignore", "inherit", "inherit", "pipe"] });
  scope.defer(() => child.kill("SIGKILL"));
  const counts: Counts[] = [];
  await serve(child, async (control) => {
    if (control.kind === "flush") return relay.flush(control.bytesWritten);
    counts.push({ servers: serversCounter.takeCount(), redis: await redis.count() });
  });
  return counts;
}

/**
 * Handles the child's requests until it ends. The child blocks on each, so there is only one at a
 * time.
 */
async function serve(
  child: ChildProcess,
  handle: (control: Control) => Promise<void>,
): Promise<void> {
  const channel = child.stdio[3] as Duplex;
  const exited = once(child, "exit");
  for await (const message of channel) {
    await handle(decodeControl(message as Buffer));
    channel.write("+");
  }
  const [code, signal] = await exited;
  if (code !== 0)
    throw new CommandError(`the workload ended with ${signal ?? `exit code ${code}`}`);
}

function report(chosen: readonly Workload[], counts: readonly Counts[]): void {
  const rows = chosen.map(({ name, title, measured, keys }, index) => {
    const [before, after] = counts.slice(2 * index) as [Counts, Counts];
    const each = (part: keyof Counts): number =>
      Math.round((after[part] - before[part]) / (measured * keys));
    return { name, title, servers: each("servers"), redis: each("redis") };
  });
  if (options.json) return console.log(JSON.stringify(rows));
  const cells = rows.map(({ title, servers, redis }) => [
    title,
    ...[servers, redis, servers + redis].map((count) => formatNumber(count)),
  ]);
  console.log(table(["instructions for", "three servers", "three Redis", "sum"], cells, true));
}

await runBenchmark((signal) =>
  withScope(signal, async (scope) => {
    const chosen = chosenWorkloads();
    const profiles = options.profile === undefined ? null : resolve(options.profile);
    if (profiles !== null) mkdirSync(profiles, { recursive: true });
    const counts = await run(scope, chosen, profiles);
    if (profiles === null) report(chosen, counts);
  }),
);
