/**
 * No process's memory grows with finished work. The same servers, gateways and clients go through
 * rounds of the workload, and after each one and an idle time, no collection may be larger than
 * after the round before. The record cache and the lists of contended keys are bounded by design.
 * They are made small, so that each round fills them.
 */
import type { SimDatacenter } from "../../../../sim/datacenter.ts";
import { tune } from "../../../../sim/tuning.ts";
import { createWorld, pause, type World } from "../../../../sim/world.ts";
import { connectAll, runRound } from "../campaign.ts";
import { consulActors } from "../consul/actors.ts";
import type { Tally } from "../tally.ts";
import { createHoldings } from "../workload/holdings.ts";
import { collectionsBelow, createCensus } from "./census.ts";
import { simulate } from "./run.ts";

const ROUNDS = 5;
const WORK_MS = 3_000;
/** Longer than any request, and than a scan of the leases. */
const IDLE_MS = 35_000;
const CACHE_ENTRIES = 100;
/** An idle server keeps those of its last conflicts, whose number may rise by chance. */
const CONTENDED_KEYS = 3;

export async function runMemorySeed(
  seed: number,
  count: Tally["count"],
  { keepsLines = false } = {},
): Promise<World> {
  const world = createWorld(`memory ${seed}`, { keepsLines });
  const shape = {
    servers: 2,
    encodes: false,
    bulk: { valueBytes: 16, keys: 4 },
    reconfigurations: 0,
    losses: 0,
    isLossy: false,
  };
  const untune = tune(world, { rng: null, keepsStacks: keepsLines });
  // Most of the virtual time is idle, and heartbeats would be most of the events.
  world.limits.progressEveryMs = 1_000;
  // Still longer than a put.
  world.limits.unusedLeaseMs = 15_000;
  world.limits.contendedKeysMax = CONTENDED_KEYS;
  const census = createCensus();
  // The tally grows with each new kind of outcome, so it is filled only after the last census.
  const counted: string[] = [];
  try {
    await simulate(
      world,
      {
        ...shape,
        isObserved: false,
        isAudited: true,
        cacheEntriesMax: CACHE_ENTRIES,
        count: (what) => void counted.push(what),
      },
      async (stack) => {
        const clients = connectAll(stack);
        const extraActors = consulActors(await stack.startGateways([1, 2]), {});
        // A learner executes everything, and expires nothing.
        stack
          .cluster()
          .desired.wanted.set(stack.cluster().addDatacenter().number, { voter: false });
        const driver = stack.cluster().drive(stack.cluster().datacenters[0] as SimDatacenter);
        while (!driver.settled) await pause(world, 100);
        driver.stopped = true;
        for (let round = 0; round < ROUNDS; round++) {
          const during = () =>
            stack.partition(1 + (round % 3), WORK_MS / 3).then(() => pause(world, WORK_MS));
          const prefix = `${round}/`;
          await runRound(stack, world.rng.fork(prefix), {
            prefix,
            clients,
            holdings: createHoldings(stack),
            lock: `${prefix}lock`,
            keepBackup() {},
            during,
            extraActors,
          });
          await pause(world, IDLE_MS);
          const disks = collectionsBelow(stack.cluster().datacenters.map(({ disk }) => disk));
          const growing = await census.take(disks.add(counted), ROUNDS - 1);
          if (growing.length > 0)
            stack.violation(`collections grow with finished work:\n${growing.join("\n")}`);
        }
        count("memory: checked");
      },
    );
  } finally {
    untune();
    for (const what of counted) count(what);
  }
  return world;
}
