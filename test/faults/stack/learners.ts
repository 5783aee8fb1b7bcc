/** Faults of a learner that clients use, its resync, and its promotion or removal. */
import type { Rng } from "../../../sim/random.ts";
import { injectPartial, PARTIAL_FAULTS } from "../partial.ts";
import { injectOutage } from "./outage.ts";
import type { Stack } from "./stack.ts";

export type LearnerPlan = {
  readonly faults: number;
  /** Whether it is absent for longer than the voters keep their log. */
  readonly resyncs: boolean;
  readonly end: "voter" | "removed";
  /** Whether there is a second learner, which the first cannot reach. */
  readonly hasSecond?: boolean;
};

/** Long enough for the clients' probes to find that the learner is ready again. */
const CALM_MS = 3_000;

export function drawLearnerPlan(rng: Rng): LearnerPlan {
  return {
    faults: rng.between(1, 3),
    resyncs: rng.chance(0.3),
    end: rng.pick(["voter", "removed"] as const),
    hasSecond: rng.chance(0.5),
  };
}

export async function disturbLearner(
  stack: Stack,
  rng: Rng,
  { faults, resyncs, end }: LearnerPlan,
  prefix: string,
): Promise<void> {
  const { runtime, learner } = stack;
  const datacenters = [...new Set([1, 2, 3, learner.datacenter])];
  for (let i = 0; i < faults; i++) {
    await runtime.sleep(CALM_MS);
    const datacenter = rng.chance(0.7) ? learner.datacenter : rng.pick(datacenters);
    const kind = rng.pick(["pause", "partition", "crash", "partial"] as const);
    stack.count(`learner: ${kind} of ${datacenter === learner.datacenter ? "it" : "a voter"}`);
    if (kind !== "partial") await stack[kind](datacenter, rng.between(500, 4_000));
    else
      await injectPartial(stack, rng, { name: rng.pick(PARTIAL_FAULTS), datacenter, datacenters });
  }
  await runtime.sleep(CALM_MS);
  if (resyncs) {
    await injectOutage(stack, rng.fork("outage"), prefix, learner.datacenter);
    stack.count("learner: resynced");
    await runtime.sleep(CALM_MS);
  }
  // A removal ends no epoch, so a learner that misses it still asks the voters for read indexes.
  const voters = datacenters.filter((each) => each !== learner.datacenter);
  const lostLinks = voters
    .filter(() => rng.chance(0.5))
    .map((from) => [from, learner.datacenter] as const);
  await Promise.all([learner.setRole(end), stack.cutLinks(lostLinks, rng.between(500, 3_000))]);
  stack.count(`learner: ${end === "voter" ? "promoted" : "removed"}`);
  await runtime.sleep(CALM_MS);
}
