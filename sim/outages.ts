/**
 * Outages that outlast the bound of the log, on stores of limited capacity, with a second fault
 * during the resync (spec/TRUNCATION.md).
 */

import { frontierWithin } from "../protocol/frontier.ts";
import { recordBytes } from "../store/memory.ts";
import { running, type SimDatacenter } from "./datacenter.ts";
import { type FaultDeps, hold } from "./faults.ts";
import type { Mirror } from "./invariants/ledger.ts";
import type { Rng } from "./random.ts";
import { pause } from "./world.ts";

export type Outage = {
  /**
   * The room for log in each store, by datacenter number. Null: the capacity is unknown, and
   * `boundBytes` applies during the outage.
   */
  readonly freeBytes: readonly (number | null)[];
  readonly boundBytes: number;
};

const POLL_MS = 20;
const AWAY_MS_MAX = 12_000;
const RETURN_MS_MAX = 8_000;
const RESIZE_EVERY_MS = 500;
/** Datacenters that join later repeat the draws. */
const STORES_DRAWN = 7;
const SECOND_FAULTS = [
  "it crashes",
  "it is partitioned",
  "a peer crashes",
  "a peer is partitioned",
] as const;

export function drawOutage(rng: Rng): Outage {
  const freeBytes = Array.from({ length: STORES_DRAWN }, () =>
    rng.pick([null, 8_000, 16_000, 32_000, 1_000_000]),
  );
  return { freeBytes, boundBytes: rng.pick([2_000, 8_000]) };
}

type Deps = Omit<FaultDeps, "faults">;

/**
 * Resolves when the outage is over. The stores keep their unequal capacities until the run ends.
 *
 * @param candidates one of them is the absent datacenter
 */
export async function runOutage(
  deps: Deps,
  { freeBytes, boundBytes }: Outage,
  candidates = deps.cluster.datacenters,
): Promise<void> {
  const { world, cluster, ledger } = deps;
  const rng = world.rng.fork("outage");
  const { logBytesMax } = world.limits;
  Object.assign(world.limits, { logBytesMax: boundBytes });
  void limitCapacities(deps, freeBytes);
  if (cluster.datacenters.some(({ disk }) => disk.capacityBytes !== null))
    world.coverage.count("outage", "limited capacity");
  await pause(world, rng.next() * 1_000);
  const absent = rng.pick(candidates);
  const mirror = ledger.mirrors.get(absent.number) as Mirror;
  if (await stayAway(deps, mirror)) {
    world.coverage.count("outage", "outlasts the bound");
    if (rng.chance(0.3)) {
      world.coverage.count("outage", "a survivor is away at the return");
      hold(deps, rng.pick(cluster.datacenters.filter((other) => other !== absent)), RETURN_MS_MAX);
    }
    if (await until(deps, RETURN_MS_MAX, () => mirror.progress === null))
      await secondFault(deps, rng, mirror);
  }
  Object.assign(world.limits, { logBytesMax });
}

/**
 * A store must have room for the data, so the capacities grow with the workload's data. They never
 * grow with the log.
 */
async function limitCapacities(
  { world, cluster }: Deps,
  freeBytes: Outage["freeBytes"],
): Promise<void> {
  for (let dataBytes = 0; world.violation === null; await pause(world, RESIZE_EVERY_MS)) {
    dataBytes = Math.max(dataBytes, ...cluster.datacenters.map(dataBytesOf));
    for (const { number, disk } of cluster.datacenters) {
      const free = freeBytes[(number - 1) % freeBytes.length] ?? null;
      disk.capacityBytes = free === null ? null : dataBytes + free;
    }
  }
}

/** Everything but the instances and the conflict index. */
function dataBytesOf({ disk }: SimDatacenter): number {
  let bytes = disk.recordsBytes + disk.changesBytes;
  for (const [name, record] of disk.records)
    if (name.startsWith("i:") || name.startsWith("x:")) bytes -= recordBytes(name, record);
  return bytes;
}

/**
 * Isolates the member until all others have pruned what it lacks.
 * @returns false if they did not in time
 */
async function stayAway(deps: Deps, mirror: Mirror): Promise<boolean> {
  const { world, cluster, ledger } = deps;
  const others = () =>
    [...ledger.mirrors.values()].filter((other) => other !== mirror && !other.datacenter.lost);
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
  const isPassed = () =>
    others().every(
      ({ datacenter, floor, progress }) =>
        datacenter.isDown || progress === null || !frontierWithin(floor, mirror.executed),
    );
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
  world.coverage.count(
    "outage",
    mirror.progress === null ? `${kind} during the resync` : "fault just after the resync",
  );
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
