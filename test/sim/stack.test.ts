/**
 * One seed of the whole-stack campaign in the simulator. stack.slow.test.ts and
 * `npm run faults -- stack` run more.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { createWorld } from "../../sim/world.ts";
import { connectConsul } from "../faults/stack/consul/client.ts";
import { runStackSeed, simulate } from "../faults/stack/sim/run.ts";
import { createTally } from "../faults/stack/tally.ts";
import { seed } from "../support/seed.ts";

test(`the real client, routes and replicas keep their promises under faults: seed ${seed}`, async () => {
  const tally = createTally();
  assert.equal(
    (await runStackSeed(seed, tally.count)).violation,
    null,
    `npm run faults -- stack --seeds 1 --from ${seed} --trace`,
  );
  assert.ok(tally.of("history: ok") > 0, "no request succeeded");
});

test("a simulated gateway does not repeat the idempotency keys of an earlier one", async () => {
  const world = createWorld("gateways");
  const shape = { servers: 1, reconfigurations: 0, losses: 0, count() {} };
  const sessions = new Set();
  await simulate(world, shape, async (stack) => {
    for (let start = 0; start < 3; start++) {
      const gateways = await stack.startGateways([1]);
      sessions.add(await connectConsul(stack, gateways, world.rng).createSession({ TTL: "10s" }));
      await gateways.stop();
    }
  });
  assert.equal(world.violation, null);
  assert.equal(sessions.size, 3);
});
