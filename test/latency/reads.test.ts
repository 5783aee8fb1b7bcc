/** The latency of linearizable reads that share their queries: PROPOSAL 60. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { inScene, quantile } from "./scene.ts";

const KEYS = 1_000;
const CLIENTS = 64;

test("the p99 of linearizable reads beside 10 % writes is at most 1.5 round trips", async (t) => {
  const trips = await inScene({ busyShare: 0.65 }, async (scene) => {
    const { rng, schedule } = scene.world;
    // The batching delay adapts to the load first.
    const fromMs = schedule.nowMs() + 700;
    const trips = [];
    const client = async (at: number) => {
      const replica = scene.replicaAt(at);
      await scene.sleep(100 * rng.next());
      while (schedule.nowMs() < fromMs + 1_000) {
        const key = `k/${rng.between(1, KEYS)}`;
        const isMeasured = schedule.nowMs() >= fromMs;
        if (rng.chance(0.1)) {
          const commands = [{ kind: "set", key, value: new Uint8Array(8) }];
          await replica.propose({ commands, idempotencyKey: null, timeoutMs: 10_000 });
        } else {
          const ms = await scene.timed(() => replica.read(key, "linearizable", 10_000));
          if (isMeasured) trips.push(ms / scene.quorumMs(at));
        }
        await scene.sleep(2 * rng.next());
      }
    };
    await Promise.all(Array.from({ length: 3 * CLIENTS }, (_, i) => client(1 + (i % 3))));
    return trips;
  });
  const [p50, p99] = [0.5, 0.99].map((share) => quantile(trips, share));
  t.diagnostic(`${trips.length} reads: p50 ${p50.toFixed(2)} R, p99 ${p99.toFixed(2)} R`);
  assert.ok(trips.length > 1_000);
  assert.ok(p99 <= 1.5, `${p99} R`);
});
