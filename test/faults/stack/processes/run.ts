/**
 * One run of the whole-stack campaign on real processes. The seed repeats its choices, but not the
 * timing of the processes.
 */
import { loadavg } from "node:os";
import { type IntervalHistogram, monitorEventLoopDelay } from "node:perf_hooks";
import { createRng } from "../../../../sim/random.ts";
import type { TortureCluster } from "../../torture/cluster.ts";
import { wrongInLogs } from "../../torture/logs.ts";
import { type Plan, runCampaign } from "../campaign.ts";
import { drawLearnerPlan } from "../learners.ts";
import type { Tally } from "../tally.ts";
import { consoleViews } from "./console-views.ts";
import { createProcessStack } from "./stack.ts";
import { checkStores } from "./stores.ts";
import { watchHandler } from "./watch-handler.ts";

const FLOOD = { writers: 256, writtenKeys: 50, checkedKeys: 450 };

/** @returns the violations */
export async function runOnProcesses(
  cluster: TortureCluster,
  seed: number,
  count: Tally["count"],
  fixed: Partial<Plan & { readonly losesDisk: boolean }> = {},
): Promise<string[]> {
  const rng = createRng(`stack ${seed}`);
  const violations: string[] = [];
  const diedBefore = cluster.died.length;
  const { losesDisk = createRng(`lost disk ${seed}`).chance(0.4) } = fixed;
  const stack = createProcessStack(
    cluster,
    rng.fork("stack"),
    { count, violation: (what) => void violations.push(what) },
    losesDisk,
  );
  const learnerRng = createRng(`learner ${seed}`);
  const plan = {
    prefix: `${seed}/`,
    faultsMs: 8_000,
    longPartition: rng.chance(0.1),
    restores: rng.chance(0.25) ? rng.between(1, 2) : 0,
    expiresSession: rng.fork("sessions").chance(0.5),
    outage: createRng(`outage ${seed}`).chance(0.4),
    learner: learnerRng.chance(0.5) ? drawLearnerPlan(learnerRng) : undefined,
    flood:
      cluster.apis(1).length === 1 && createRng(`flood ${seed}`).chance(0.5) ? FLOOD : undefined,
    reachesLimits: true,
    extraActors: { consoleViews, watchHandler: watchHandler(cluster) },
  };
  const loopDelay = monitorEventLoopDelay();
  loopDelay.enable();
  await runCampaign(stack, rng.fork("campaign"), { ...plan, ...fixed })
    .then(() => checkStores(cluster, stack))
    .catch(async (error) =>
      violations.push(`${error.stack ?? error}\n${await describeServers(cluster, loopDelay)}`),
    );
  loopDelay.disable();
  const crashes = cluster.died
    .slice(diedBefore)
    .map(({ name, how, tail }) => `${name} crashed (${how}): ${tail.slice(-1_500)}`);
  return [...violations, ...crashes, ...wrongInLogs(cluster)];
}

/**
 * A run cannot be replayed, so its failure must show whether a server or the machine was stuck. The
 * relays run in this process, and each accepts one connection per turn of its event loop. If turns
 * take hundreds of milliseconds, heartbeats expire in the relays' accept queues.
 */
async function describeServers(
  cluster: TortureCluster,
  loopDelay: IntervalHistogram,
): Promise<string> {
  const lines = cluster.datacenters.flatMap((datacenter) =>
    cluster.apis(datacenter).map(async (api, server) => {
      const readiness = await api.request("GET", "/readyz").then(({ text }) => text, String);
      return `dc-${datacenter}, server ${server + 1}: ${readiness}`;
    }),
  );
  const load = `load average: ${loadavg()[0]}, mean event loop delay of the relays: ${Math.round(loopDelay.mean / 1e6)} ms`;
  return [load, ...(await Promise.all(lines))].join("\n");
}
