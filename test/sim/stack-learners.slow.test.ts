/** The learner's round of the whole-stack campaign, with the actors that read. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { tune } from "../../sim/tuning.ts";
import { createWorld } from "../../sim/world.ts";
import { runLearnerRound } from "../faults/stack/campaign.ts";
import type { LearnerPlan } from "../faults/stack/learners.ts";
import { simulate } from "../faults/stack/sim/run.ts";
import { createTally } from "../faults/stack/tally.ts";

const READERS = ["history", "boundedReads", "watchers", "consulHistory", "consulQueries"];

async function run(t, plan: LearnerPlan, expected: readonly string[]): Promise<void> {
  const world = createWorld(`learner ${plan.end}`);
  const tally = createTally();
  t.after(tune(world, { rng: null, keepsStacks: true }));
  const shape = {
    servers: 1,
    reconfigurations: 0,
    losses: 0,
    isObserved: true,
    count: tally.count,
  };
  await simulate(world, shape, (stack) =>
    runLearnerRound(stack, world.rng.fork("round"), plan, { prefix: "", only: READERS }),
  );
  assert.equal(world.violation, null);
  for (const what of expected) assert.ok(tally.of(what) > 0, `no ${what}:\n${tally.describe()}`);
}

test("clients and gateways at a learner keep their promises until it is removed", (t) =>
  run(t, { faults: 2, resyncs: false, end: "removed" }, [
    ...["linearizable read", "bounded read", "watch"].map((what) => `learner served: ${what}`),
    ...["list", "count", "snapshot"].map((kind) => `learner served: linearizable ${kind}`),
    ...["learner: removed", "history: ok", "consul history: ok"],
  ]));

test("clients and gateways at a learner keep their promises through its resync and promotion", (t) =>
  run(t, { faults: 0, resyncs: true, end: "voter", hasSecond: true }, [
    "learner: a second one behind a firewall",
    "learner: resynced",
    "learner: promoted",
  ]));
