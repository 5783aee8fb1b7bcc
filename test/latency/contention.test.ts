/** Thirty clients in closed loops compete for one key, in regions with real round trips. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { sendAcquire } from "../support/lock-route.ts";
import { serve } from "./clients.ts";
import { inScene } from "./scene.ts";

const REGIONS = ["CA", "VA", "EU", "OR", "JP"];
const [CLIENTS, HOLD_MS, WARM_MS, MEASURED_MS] = [30, 10, 4_000, 20_000];

/** Repeats `call` at each client. Returns how often each region called `served`. */
function compete(regions: number, call) {
  return inScene({ voters: REGIONS.slice(0, regions), seed: 1 }, async (scene) => {
    const { connect } = await serve(scene);
    const { nowMs } = scene.world.schedule;
    const rng = scene.world.rng.fork("contention");
    const fromMs = nowMs() + WARM_MS;
    const counts = Array(regions).fill(0);
    const loop = async (_, i: number) => {
      const client = connect(1 + (i % regions));
      const served = async () => {
        if (nowMs() >= fromMs && nowMs() < fromMs + MEASURED_MS) counts[i % regions]++;
        await scene.sleep(HOLD_MS);
      };
      await scene.sleep(1_000 * rng.next());
      while (nowMs() < fromMs + MEASURED_MS) await call(client, served);
    };
    await Promise.all(Array.from({ length: CLIENTS }, loop));
    return counts;
  });
}

const LOCKS = {
  "the TypeScript client": (client, work) => client.lock("job", { ordered: true }, work),
  async "the route"(client, work) {
    const lease = await client.lease();
    while (!(await sendAcquire(client.transport, lease, { key: "job", value: "locked" })).ok);
    await work();
    await lease.revoke();
  },
};

for (const [name, lock] of Object.entries(LOCKS))
  for (const [regions, perSecondMin] of [
    [3, 7.5],
    [5, 5.5],
  ])
    test(`an ordered lock of ${name} serves ${regions} regions equally, ${perSecondMin} times a second`, async (t) => {
      const counts = await compete(regions, lock);
      const total = counts.reduce((sum, count) => sum + count);
      const perSecond = (1_000 * total) / MEASURED_MS;
      t.diagnostic(`${perSecond} a second, by region ${counts}`);
      assert.ok(perSecond >= perSecondMin, `${perSecond} a second`);
      for (const count of counts)
        assert.ok(Math.abs(count / total - 1 / regions) <= 0.03, `${counts}`);
    });

test("an update that starves says that nothing was written", async () => {
  const failures = new Set();
  await compete(3, (client) =>
    client
      .update("n", (value) => String(Number(value ?? 0) + 1))
      .catch(({ code, outcome }) => failures.add(`${code}: ${outcome}`)),
  );
  assert.deepEqual([...failures], ["preconditionFailed: nothing"]);
});
