/** The campaign's standbys alone, with stores that stay slow for longer than in its rounds. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { createWorld } from "../../sim/world.ts";
import { connectAll, runRound } from "../faults/stack/campaign.ts";
import { simulate } from "../faults/stack/sim/run.ts";
import { createTally } from "../faults/stack/tally.ts";
import { createHoldings } from "../faults/stack/workload/holdings.ts";

const SLOW_MS = 40_000;
/** If all stores are this slow, a grant takes about as long as a standby's lease lasts. */
const OPERATION_MS = 800;

for (const { name, slow, afterMs } of [
  { name: "while one store is slow", slow: [1], afterMs: 0 },
  { name: "after all stores were too slow for its lease", slow: [1, 2, 3], afterMs: SLOW_MS },
])
  test(`a standby takes over ${name}`, async () => {
    // With this seed and three slow stores, a standby waits for 18 s although reads are prompt.
    const world = createWorld("standby 1", { keepsLines: false });
    const { count, of } = createTally();
    const calm = { reconfigurations: 0, losses: 0, isLossy: false, isObserved: false };
    let takeovers = 0;
    await simulate(
      world,
      { ...calm, servers: 1, encodes: false, bulk: { valueBytes: 16, keys: 4 }, count },
      async (stack) => {
        const clients = connectAll(stack);
        await runRound(stack, world.rng.fork("round"), {
          prefix: "",
          clients,
          holdings: createHoldings(stack),
          lock: "lock",
          keepBackup() {},
          standbys: 4,
          only: ["standby0", "standby1", "standby2", "standby3"],
          async during() {
            await stack.runtime.sleep(3_000);
            for (const datacenter of slow) void stack.slowStore(datacenter, SLOW_MS, OPERATION_MS);
            await stack.runtime.sleep(afterMs);
            const before = of("lock: a standby took over");
            await stack.runtime.sleep(SLOW_MS);
            takeovers = of("lock: a standby took over") - before;
          },
        });
        await Promise.all(clients.map((client) => client.close()));
      },
    );
    assert.equal(world.violation, null);
    assert.ok(takeovers >= 4, `${takeovers} standbys took over`);
  });
