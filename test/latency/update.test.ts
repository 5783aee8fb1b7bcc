/** No region's `update` starves under contention (spec/CLIENT.md, "Contended updates"). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { serve } from "./clients.ts";
import { inScene } from "./scene.ts";

const plusOne = (value) => String(Number(value ?? 0) + 1);

test("of 60 updates from three regions, 5 a second, none takes more than 12 R", () =>
  inScene({}, async (scene) => {
    const { connect } = await serve(scene);
    const rng = scene.world.rng.fork("arrivals");
    const latenciesMs: number[] = [];
    const run = async (client) => {
      for (let n = 0; n < 20; n++) {
        await scene.sleep(800 * rng.next());
        latenciesMs.push(await scene.timed(() => client.update("n", plusOne)));
      }
    };
    await Promise.all([1, 2, 3].map((home) => run(connect(home))));
    const worst = Math.max(...latenciesMs) / scene.quorumMs(1);
    assert.ok(worst <= 12, `${worst} R`);
    assert.equal((await connect(1).get("n")).value, "60");
  }));

/** The number of updates that a loop in each of these regions completes in ten seconds. */
function countLoops(homes: readonly number[]): Promise<number[]> {
  return inScene({}, async (scene) => {
    const { connect } = await serve(scene);
    const { nowMs } = scene.world.schedule;
    const endMs = nowMs() + 10_000;
    const loop = async (client) => {
      for (let done = 0; ; done++) {
        await client.update("n", plusOne);
        if (nowMs() > endMs) return done;
      }
    };
    return Promise.all(homes.map((home) => loop(connect(home))));
  });
}

test("loops of updates in three regions share the key", async () => {
  const counts = await countLoops([1, 2, 3]);
  assert.ok(Math.min(...counts) >= Math.max(...counts) / 3, counts.join());
});

test("a loop in Virginia, which sees no conflict, leaves turns to one in Ireland", async () => {
  const [virginia, ireland] = await countLoops([2, 3]);
  // A turn in Ireland takes the time of two in Virginia.
  assert.ok(virginia + 2 * ireland >= 70 && ireland >= 2, `${virginia} and ${ireland}`);
});
