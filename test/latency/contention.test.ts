/** Thirty clients in closed loops compete for one key, in regions with real round trips. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { serve } from "./clients.ts";
import { inScene } from "./scene.ts";

test("an update that starves says that nothing was written", () =>
  inScene({ seed: 1 }, async (scene) => {
    const { connect } = await serve(scene);
    const { nowMs } = scene.world.schedule;
    const rng = scene.world.rng.fork("contention");
    const untilMs = nowMs() + 24_000;
    const failures = new Set();
    const loop = async (_, i: number) => {
      const client = connect(1 + (i % 3));
      await scene.sleep(1_000 * rng.next());
      while (nowMs() < untilMs)
        await client
          .update("n", (value) => String(Number(value ?? 0) + 1))
          .catch(({ code, outcome }) => failures.add(`${code}: ${outcome}`));
    };
    await Promise.all(Array.from({ length: 30 }, loop));
    assert.deepEqual([...failures], ["preconditionFailed: nothing"]);
  }));
