/** One seed of the whole-stack campaign in the simulator. The same seed is the same run. */

import { BUCKET_MS } from "../../../../protocol/conflict.ts";
import { fixedLimits } from "../../../../protocol/limits.ts";
import { EAGER_BACKOFF, EAGER_BACKOFF_CHANCE, tune } from "../../../../sim/tuning.ts";
import { createWorld, pause, violate, type World } from "../../../../sim/world.ts";
import { runCampaign } from "../campaign.ts";
import { drawLearnerPlan } from "../learners.ts";
import type { Tally } from "../tally.ts";
import { startPurging } from "./purges.ts";
import { createSimStack, type Shape, type SimStack } from "./stack.ts";
import { PAGES } from "./storage.ts";

/** In runs with large values, the size limits are smaller by this factor: see sim/tuning.ts. */
const SCALE = 256;
/** No run takes this long unless something waits for ever. */
const HANGS_MS = 900_000;
/** Simulated work takes no time, so a slow store makes the queue. */
const FLOOD = { writers: 32, writtenKeys: 4, checkedKeys: 256, storeMs: 200 };
/**
 * Changes expire only as hours are closed (KEYS 13). So the clocks first jump by `hours`, which the
 * cluster then closes one by one while the workload runs.
 */
const EXPIRY = { ageMs: 20_000, hours: 1_000 };

type Options = {
  readonly keepsLines?: boolean /** Drawn from the seed unless given. */;
  readonly servers?: number | undefined;
};

export async function runStackSeed(
  seed: number,
  count: Tally["count"],
  { keepsLines = false, servers }: Options = {},
): Promise<World> {
  const world = createWorld(`stack ${seed}`, { keepsLines, verifyIntervalMs: 10_000 });
  const rng = world.rng.fork("plan");
  const isLarge = rng.chance(0.1);
  const changes = rng.chance(0.25) ? rng.between(1, 2) : 0;
  const losses = changes > 0 && rng.chance(0.3) ? 1 : 0;
  // The limits of a run with large values are too small for the values that fill the log.
  const outage = world.rng.fork("outages").chance(0.15) && changes === 0 && !isLarge;
  const drawnServers = rng.chance(0.25) ? 2 : 1;
  const shape: Shape = {
    servers: servers ?? drawnServers,
    encodes: isLarge,
    // Together the large values exceed what one record can hold, as 80 values of 1 MiB do in a
    // server.
    bulk: isLarge
      ? { valueBytes: fixedLimits.valueBytesMax / SCALE, keys: 80 }
      : { valueBytes: 16, keys: 4 },
    reconfigurations: changes - losses,
    losses,
    isLossy: rng.chance(0.3),
    isObserved: true,
    isAudited: world.rng.fork("audit").chance(0.5),
    purgesTombstones: world.rng.fork("purges").chance(0.25),
    count,
  };
  const restores = rng.chance(0.1) ? rng.between(1, 2) : 0;
  const expiresSession = world.rng.fork("sessions").chance(0.25);
  const learnerRng = world.rng.fork("learner");
  const hasLearner = learnerRng.chance(0.3) && changes === 0 && !isLarge && !outage;
  const hasFlood = world.rng.fork("flood").chance(0.5) && changes === 0 && !isLarge;
  const plan = {
    prefix: "",
    faultsMs: rng.pick([1_000, 2_000, 5_000]),
    longPartition: rng.chance(0.04),
    restores,
    expiresSession,
    outage,
    learner: hasLearner ? drawLearnerPlan(learnerRng) : undefined,
    flood: hasFlood && shape.servers === 1 ? FLOOD : undefined,
  };
  const expiresChanges = world.rng.fork("age").chance(0.3) && !shape.purgesTombstones;
  if (expiresChanges) world.changesAgeMaxMs = EXPIRY.ageMs;
  world.trace.line([], () => JSON.stringify({ shape, plan, expiresChanges }));
  const untune = tune(world, {
    rng: null,
    keepsStacks: keepsLines,
    isLowBandwidth: isLarge,
    daysPass: shape.purgesTombstones || expiresChanges,
  });
  if (isLarge) world.limits.encodedBytesMax /= SCALE;
  // Closed hours add 16 records a second, which is about all that pages of four can transfer.
  // The workload also runs during a long partition, and leaves several times as many records.
  if (expiresChanges || (plan.longPartition && changes > 0)) Object.assign(world.limits, PAGES);
  if (shape.servers > 1 && world.rng.fork("backoff").chance(EAGER_BACKOFF_CHANCE))
    Object.assign(world.limits, EAGER_BACKOFF);
  try {
    await simulate(world, shape, async (stack) => {
      if (shape.purgesTombstones) await startPurging(world, stack.cluster);
      if (expiresChanges) {
        world.passedMs += EXPIRY.hours * BUCKET_MS;
        world.hoursPassedAtMs = world.schedule.nowMs();
        // The replicas take the jump for a pause, and need a moment to reach each other again.
        await pause(world, EXPIRY.ageMs / 4);
      }
      await runCampaign(stack, world.rng.fork("campaign"), plan);
      if (world.coverage.counts().has("change: expired")) count("maximum age: changes expired");
      for (
        let waitedMs = 0;
        stack.servers.openConnections() > 0 && waitedMs < 15_000;
        waitedMs += 100
      )
        await pause(world, 100);
      if (stack.servers.openConnections() > 0)
        stack.violation("connections stay open after all clients were closed");
    });
  } finally {
    untune();
  }
  return world;
}

/** Forms a cluster, and runs the story until it ends or something is violated. */
export async function simulate(
  world: World,
  shape: Shape,
  story: (stack: SimStack) => Promise<void>,
): Promise<void> {
  const stack = createSimStack(world, shape);
  const crash = (error: unknown) =>
    violate(world, "crash", error instanceof Error ? (error.stack ?? error.message) : `${error}`);
  let isOver = false;
  process.on("unhandledRejection", crash);
  world.schedule.after(HANGS_MS, () => violate(world, "stack", "the run does not end"));
  void stack
    .form()
    .then(() => story(stack))
    .catch(crash)
    .finally(() => {
      isOver = true;
    });
  try {
    while (!isOver && world.violation === null) {
      // One event at a time, because backups and watches yield with setImmediate, which must take
      // next to no virtual time.
      await world.schedule.run(
        () => isOver || world.violation !== null || stack.servers.isOutdated(),
        1,
      );
      await stack.servers.update();
    }
  } catch (error) {
    crash(error);
  } finally {
    process.off("unhandledRejection", crash);
  }
}
