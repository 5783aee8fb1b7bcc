/** Outages that outlast the bound of the log, on stores of limited capacity, with a second fault during the resync (spec/TRUNCATION.md). */
import { frontierWithin } from "../protocol/frontier.ts";
import { running, type SimDatacenter } from "./datacenter.ts";
import { type FaultDeps, hold } from "./faults.ts";
import type { Mirror } from "./invariants/ledger.ts";
import type { Rng } from "./random.ts";
import { pause } from "./world.ts";

export type Outage = {
  /** The free space of each store when the faults begin. Null: the capacity is unknown, and `boundBytes` applies. */
  readonly freeBytes: number | null;
  readonly boundBytes: number;
};

const POLL_MS = 20;
const AWAY_MS_MAX = 12_000;
const RETURN_MS_MAX = 8_000;
const SECOND_FAULTS = ["it crashes", "it is partitioned", "a peer crashes", "a peer is partitioned"] as const;

export function drawOutage(rng: Rng): Outage {
  return { freeBytes: rng.pick([null, 16_000, 32_000, 64_000]), boundBytes: rng.pick([2_000, 8_000]) };
}

type Deps = Omit<FaultDeps, "faults">;

/** Resolves when the outage is over. The stores then have room again, because the workload's data alone may have filled them. */
export async function runOutage(deps: Deps, { freeBytes, boundBytes }: Outage): Promise<void> {
  const { world, cluster, ledger } = deps;
  const rng = world.rng.fork("outage");
  const { logBytesMax } = world.limits;
  Object.assign(world.limits, { logBytesMax: boundBytes });
  if (freeBytes !== null) {
    world.coverage.count("outage", "limited capacity");
    for (const { disk } of cluster.datacenters) disk.capacityBytes = disk.recordsBytes + disk.changesBytes + freeBytes;
  }
  await pause(world, rng.next() * 1_000);
  const absent = rng.pick(cluster.datacenters);
  const mirror = ledger.mirrors.get(absent.number) as Mirror;
  if (await stayAway(deps, mirror)) {
    world.coverage.count("outage", "outlasts the bound");
    if (await until(deps, RETURN_MS_MAX, () => mirror.progress === null)) await secondFault(deps, rng, mirror);
  }
  Object.assign(world.limits, { logBytesMax });
  for (const { disk } of cluster.datacenters) disk.capacityBytes = null;
}

/** Isolates the member until all others have pruned what it lacks. @returns false if they did not in time */
async function stayAway(deps: Deps, mirror: Mirror): Promise<boolean> {
  const { world, cluster, ledger } = deps;
  const others = () => [...ledger.mirrors.values()].filter((other) => other !== mirror && !other.datacenter.lost);
  const setLinks = (action: (from: SimDatacenter, to: SimDatacenter) => void): void => {
    for (const { datacenter } of others()) {
      action(mirror.datacenter, datacenter);
      action(datacenter, mirror.datacenter);
    }
  };
  // Other faults heal links when they end, so the partition is renewed.
  const isolated = (isOver: () => boolean) => () => {
    setLinks(cluster.network.partition);
    return isOver();
  };
  const isPassed = () => others().every(({ floor, progress }) => progress === null || !frontierWithin(floor, mirror.executed));
  const hasOutlasted = await until(deps, AWAY_MS_MAX, isolated(isPassed));
  if (hasOutlasted)
    await until(
      deps,
      world.limits.keepDecidedMs,
      isolated(() => false),
    );
  setLinks(cluster.network.heal);
  return hasOutlasted;
}

async function secondFault(deps: Deps, rng: Rng, mirror: Mirror): Promise<void> {
  const { world, cluster } = deps;
  await pause(world, rng.next() * 1_500);
  const kind = rng.pick(SECOND_FAULTS);
  world.trace.line([], () => `second fault: ${kind}`);
  world.coverage.count("outage", mirror.progress === null ? `${kind} during the resync` : "fault just after the resync");
  const peers = cluster.datacenters.filter((other) => other !== mirror.datacenter);
  const victim = kind.startsWith("it") ? mirror.datacenter : rng.pick(peers);
  const ms = rng.next() * 5_000;
  if (kind.endsWith("partitioned")) hold(deps, victim, ms);
  else for (const process of running(victim, "any")) process.kill("second fault");
  await pause(world, ms);
}

async function until({ world }: Deps, ms: number, isTrue: () => boolean): Promise<boolean> {
  for (let waited = 0; waited < ms && world.violation === null; waited += POLL_MS) {
    if (isTrue()) return true;
    await pause(world, POLL_MS);
  }
  return false;
}
