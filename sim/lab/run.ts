/**
 * One setting, from an empty world to its report. The same setting gives the same report, to the
 * bit.
 */
import { createWorld, pause, runUntil, type World } from "../world.ts";
import { LabInputError } from "./matrix.ts";
import { createModelCluster, modelOf } from "./model-cluster.ts";
import { type LabReport, summarizeRun } from "./report.ts";
import { checkSafety } from "./safety-check.ts";
import { type Cluster, isShipped, type Operation, type Setting } from "./setting.ts";
import { createShippedCluster } from "./shipped-cluster.ts";
import { runWorkload } from "./workload.ts";

const REPLICAS_MAX = 9;

/**
 * Runs a setting and checks its safety.
 * @throws LabInputError for a setting that cannot be run
 * @throws Error if the run was unsafe
 */
export async function runSetting(setting: Setting): Promise<LabReport> {
  check(setting);
  const world = createWorld(`lab ${setting.seed}`);
  const cluster = isShipped(setting.protocol)
    ? createShippedCluster(world, setting)
    : createModelCluster(
        world.schedule,
        world.rng.fork("ways"),
        setting,
        modelOf(setting.protocol, setting.leader),
      );
  const { stackTraceLimit } = Error;
  // Stack traces of abandoned requests are never read.
  Error.stackTraceLimit = 0;
  const report = await runUntil(world, measure(world, cluster, setting)).finally(() => {
    Error.stackTraceLimit = stackTraceLimit;
  });
  if (world.violation !== null)
    throw new Error(`${setting.protocol} was not safe: ${JSON.stringify(world.violation)}`);
  if (report === null) throw new Error(`${setting.protocol} came to a halt`);
  return report;
}

async function measure(world: World, cluster: Cluster, setting: Setting): Promise<LabReport> {
  await cluster.form();
  await pause(world, setting.warmupSeconds * 1_000);
  const startMs = world.schedule.nowMs();
  const before = cluster.traffic();
  const operations = await runWorkload(world, cluster, setting, startMs + setting.seconds * 1_000);
  const after = cluster.traffic();
  // Let the messages in flight arrive.
  await pause(world, 3_000);
  const wrong = checkSafety(cluster, operations);
  if (wrong.length > 0)
    throw new Error(`${setting.protocol} was not safe: ${wrong.slice(0, 3).join("; ")}`);
  return summarizeRun(setting, counted(setting, operations, startMs), {
    messages: after.messages - before.messages,
    bytes: after.bytes - before.bytes,
    operations: operations.length,
  });
}

/** The operations that began after the warm-up. */
function counted(
  { workload }: Setting,
  operations: readonly Operation[],
  startMs: number,
): Operation[] {
  const settleMs = workload.openPerSecond === null ? 1_000 : 0;
  return operations.filter((each) => each.startMs >= startMs + settleMs);
}

function check({ placement, protocol, down, seconds, leader, hotKeyAt, workload }: Setting): void {
  const n = placement.length;
  if (n < 3 || n > REPLICAS_MAX)
    throw new LabInputError(`the lab runs 3 to ${REPLICAS_MAX} datacenters, not ${n}`);
  if (!isShipped(protocol) && down !== null)
    throw new LabInputError(`${protocol} is run without failures only`);
  if (/-f2$/.test(protocol) && n < 5)
    throw new LabInputError(`${protocol} takes at least 5 datacenters`);
  if (!(seconds >= 2))
    throw new LabInputError("a run takes at least 2 seconds: the first one does not count");
  if (leader < 0 || leader >= n || (down !== null && down >= n))
    throw new LabInputError("there is no such datacenter");
  if (hotKeyAt !== null && workload.keys.kind === "zipf")
    throw new LabInputError("Zipf keys have no single hot key to route: use --conflicts");
  if (hotKeyAt !== null && hotKeyAt === down)
    throw new LabInputError("the hot key's datacenter is down: choose another region for it");
  for (const share of [
    workload.readShare,
    workload.keys.kind === "conflicts" ? workload.keys.share : 0,
  ])
    if (!(share >= 0 && share <= 1))
      throw new LabInputError(`a share is a number from 0 to 1, not ${share}`);
}
