/**
 * The counted process: three datacenters, and the clients of each workload in turn.
 * bench/instructions.ts starts it.
 */
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { Session } from "node:inspector/promises";
import { join } from "node:path";
import { GCProfiler, setFlagsFromString } from "node:v8";
import { createClient } from "./client.ts";
import { formCluster } from "./cluster.ts";
import { DATACENTERS, type Plan, sendControl } from "./control.ts";
import { type Datacenter, startDatacenter } from "./datacenter.ts";
import { startLockstep } from "./lockstep.ts";
import { firstRequest, requestsOf } from "./requests.ts";
import { startWatcher } from "./watcher.ts";
import type { Workload } from "./workloads.ts";

/** The default of V8. */
const OPTIMIZED_BYTES_MAX = 61_440;
const plan = JSON.parse(process.argv[2] ?? "") as Plan;
const lockstep = startLockstep();

/** Forks, and ends the fork at once: there is no such program. See cachegrind.ts. */
function count(): void {
  spawnSync(join(plan.folder, "no-program"));
  sendControl({ kind: "count" });
}

async function counted(work: () => Promise<void>): Promise<void> {
  const collections = new GCProfiler();
  collections.start();
  count();
  await work();
  count();
  if (collections.stop().statistics.some(({ gcType }) => gcType === "MarkSweepCompact"))
    throw new Error("a major garbage collection would distort this count: use a smaller --scale");
}

async function profiled(file: string, work: () => Promise<void>): Promise<void> {
  const session = new Session();
  session.connect();
  await session.post("Profiler.enable");
  await session.post("Profiler.setSamplingInterval", { interval: 200 });
  await session.post("Profiler.start");
  await work();
  const { profile } = await session.post("Profiler.stop");
  session.disconnect();
  writeFileSync(file, JSON.stringify(profile));
}

/**
 * Optimized code runs, but no more is compiled. A server's compiler comes to rest only after
 * minutes, which valgrind would make hours.
 */
async function withoutOptimizing(work: () => Promise<void>): Promise<void> {
  setFlagsFromString("--max-optimized-bytecode-size=0");
  await work();
  setFlagsFromString(`--max-optimized-bytecode-size=${OPTIMIZED_BYTES_MAX}`);
}

async function runWorkload(datacenters: readonly Datacenter[], workload: Workload): Promise<void> {
  const clients = Array.from({ length: workload.clients }, (_, index) =>
    createClient(datacenters[index % DATACENTERS]?.apiPath ?? ""),
  );
  const send = async (requests: Buffer[]): Promise<void> => {
    const next = () => requests.pop();
    const onResponse = () => lockstep.spend(workload.requestMs);
    await Promise.all(clients.map((client) => client.run(next, onResponse)));
  };
  const { warmUp, measured } = requestsOf(workload, plan.overwrite);
  lockstep.setBusyShare(workload.busyShare);
  await send([firstRequest]);
  const watcher = plan.watch
    ? await startWatcher(datacenters[0]?.apiPath ?? "", lockstep.clock)
    : null;
  const lastQuarter = warmUp.splice(0, warmUp.length / 4);
  await send(warmUp);
  // The dead buffers of batches would force a major collection during the count. It discards
  // optimized code, so batches come last.
  if (workload.keys > 1) globalThis.gc?.();
  await send(lastQuarter);
  const measure = (): Promise<void> => withoutOptimizing(() => send(measured));
  await (plan.profiles === null
    ? counted(measure)
    : profiled(join(plan.profiles, `${workload.name}.cpuprofile`), measure));
  // After the count, because waiting would add idle time to it. The watcher lags as much at the
  // start of the count as at its end.
  await watcher?.finish(
    workload.name === "read" ? 0 : (workload.warmUp + workload.measured) * workload.keys,
  );
  for (const client of clients) client.close();
  console.error(
    `  ${workload.name} ended at ${lockstep.clock.monotonicMs().toFixed(1)} ms of virtual time`,
  );
}

const datacenters: Datacenter[] = [];
for (let index = 0; index < DATACENTERS; index++)
  datacenters.push(await startDatacenter(plan, lockstep, index));
// The first request of a process waits for the compilation of its HTTP parser.
for (const { replica, peerUrl } of datacenters) await replica.healthCheck(peerUrl);
lockstep.startClock();
await formCluster(lockstep.clock, datacenters);
for (const workload of plan.workloads) await runWorkload(datacenters, workload);
process.exit(0);
