/**
 * The campaign's semaphores and locks alone, for longer than one of its rounds, so that queues
 * form and are served under faults.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { createWorld } from "../../sim/world.ts";
import { connectAll } from "../faults/stack/campaign.ts";
import { injectFaults } from "../faults/stack/faults.ts";
import { simulate } from "../faults/stack/sim/run.ts";
import { createTally } from "../faults/stack/tally.ts";
import { createHoldings } from "../faults/stack/workload/holdings.ts";
import { queuers } from "../faults/stack/workload/semaphores.ts";
import { slowSeed } from "../support/seed.ts";

const CALM_MS = 20_000;

for (const limit of [1, 2])
  test(`the limit ${limit} and the order of arrival hold under faults: SEED=${slowSeed}`, async (t) => {
    const world = createWorld(`semaphores ${slowSeed}`, { keepsLines: false });
    const { count, describe } = createTally();
    const calm = { reconfigurations: 0, losses: 0, isLossy: false, isObserved: false };
    await simulate(
      world,
      { ...calm, servers: 1, encodes: false, bulk: { valueBytes: 16, keys: 4 }, count },
      async (stack) => {
        const rng = world.rng.fork("queuers");
        const clients = connectAll(stack);
        const stop = new AbortController();
        const rest = async (msMax: number) => {
          await stack.runtime.sleep(msMax * rng.next(), [stop.signal]);
          return !stop.signal.aborted;
        };
        const actor = queuers(createHoldings(stack), "job", limit);
        const running = actor({
          stack,
          rng,
          prefix: "",
          stopped: stop.signal,
          client: () => rng.pick(clients),
          rest,
        });
        await injectFaults(stack, world.rng.fork("faults"), { ms: 10_000, longPartition: false });
        await stack.runtime.sleep(CALM_MS);
        stop.abort();
        await (await running)(clients[0]);
        await Promise.all(clients.map((client) => client.close()));
      },
    );
    t.diagnostic(describe());
    assert.equal(world.violation, null);
  });
