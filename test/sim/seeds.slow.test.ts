/**
 * Consecutive seeds of the simulator, seeds that once failed, and the proof that a seed repeats its
 * run.
 */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { runSeed } from "../../sim/run.ts";
import { runNode } from "../support/run-node.ts";
import { slowSeed } from "../support/seed.ts";

const SHARDS = 2;
const SEEDS_EACH = 15;
/** Fewer than in `npm run sim`: many short runs cover more combinations of faults. */
const OPERATIONS = 60;

describe("consecutive seeds", { concurrency: SHARDS }, () => {
  for (let shard = 0; shard < SHARDS; shard++) {
    const options = [
      "--seeds",
      `${SEEDS_EACH}`,
      "--from",
      `${slowSeed + shard * SEEDS_EACH}`,
      "--operations",
      `${OPERATIONS}`,
    ];
    test(`npm run sim -- ${options.join(" ")}`, async (t) => {
      // The simulator allocates many short-lived objects, so a larger young generation saves
      // garbage collection.
      const { code, output } = await runNode([
        "--max-semi-space-size=64",
        "sim/main.ts",
        ...options,
      ]);
      t.diagnostic(output.trim().split("\n").slice(-3).join("; "));
      assert.equal(code, 0, output);
    });
  }
});

test("no clock is skewed while a server still takes its datacenter for the only voter", async () => {
  const { violation } = await runSeed({
    seed: 66_000_148,
    outage: false,
    learners: false,
    replicas: 3,
    operations: 30,
    leases: true,
    purgesTombstones: true,
    bounded: false,
  });
  assert.equal(violation, null);
});

test("a dead holder does not retry its lease grant", async () => {
  const { violation } = await runSeed({
    seed: 68_003_746,
    outage: false,
    learners: false,
    replicas: 3,
    operations: 30,
    leases: true,
    bounded: false,
  });
  assert.equal(violation, null);
});

test("a request that is timestamped by the heartbeats from before a jump of all clocks may expire", async () => {
  assert.equal(
    (await runSeed({ seed: 20_210, replicas: 3, operations: 20, load: true })).violation,
    null,
  );
});

test("progress resumes after the backoff of a recovery that the faults interrupted repeatedly", async () => {
  assert.equal(
    (await runSeed({ seed: 1, outage: false, learners: false, operations: 60 })).violation,
    null,
  );
});

test("counters that are read together over slow links are served before the timeout", async () => {
  assert.equal(
    (await runSeed({ seed: 981_992_910, outage: false, learners: false, operations: 60 }))
      .violation,
    null,
  );
});

test("progress is not checked while a machine is still suspended", async () => {
  assert.equal(
    (await runSeed({ seed: 1_154, replicas: 3, operations: 20, load: true })).violation,
    null,
  );
});

test("voters can be removed while the members have more than nine, old and new", async () => {
  assert.equal((await runSeed({ seed: 740_130, outage: false, learners: false })).violation, null);
});

test("the final write has time for the slow path to the farthest voter, while four of nine are down", async () => {
  assert.equal((await runSeed({ seed: 301_052, outage: false, learners: false })).violation, null);
});

test(`npm run sim -- --seeds 3 --from ${slowSeed} --replicas 3 --operations 20 --load`, async (t) => {
  const { code, output } = await runNode([
    "--max-semi-space-size=64",
    "sim/main.ts",
    ...t.name.split(" ").slice(4),
  ]);
  assert.equal(code, 0, output);
  assert.match(output, /round trips: .*\d [1-9]/);
});

test("reads at learners are linearizable while these are promoted or removed", async () => {
  const options = { seed: 920_009, replicas: 3, operations: 40, learners: true };
  const { violation, coverage } = await runSeed(options);
  assert.equal(violation, null);
  assert.ok([...coverage.keys()].some((name) => name.startsWith("learner: served during")));
});

describe("a seed determines its run", () => {
  for (const seed of [3, 8]) {
    test(`seed ${seed}`, async () => {
      const once = await runSeed({ seed, operations: 20 });
      const again = await runSeed({ seed, operations: 20, keepsLines: true });
      assert.equal(again.hash, once.hash);
      assert.deepEqual([...again.coverage], [...once.coverage]);
      assert.deepEqual(
        [again.events, again.virtualMs, again.history.length],
        [once.events, once.virtualMs, once.history.length],
      );
    });
  }

  test("different seeds give different runs", async () => {
    const hashes = [
      (await runSeed({ seed: 3, operations: 20 })).hash,
      (await runSeed({ seed: 4, operations: 20 })).hash,
    ];
    assert.notEqual(hashes[0], hashes[1]);
  });
});
