/** Consecutive seeds of the simulator, and the proof that a seed repeats its run. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { replayCommand } from "../../sim/failure-report.ts";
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

test(`npm run sim -- --seeds 3 --from ${slowSeed} --replicas 3 --operations 20 --load`, async (t) => {
  const { code, output } = await runNode([
    "--max-semi-space-size=64",
    "sim/main.ts",
    ...t.name.split(" ").slice(4),
  ]);
  assert.equal(code, 0, output);
  assert.match(output, /round trips: .*\d [1-9]/);
});

/**
 * Runs seeds with learners until these coverage events have occurred. Any change of timing moves
 * them to other seeds, so no fixed seed would keep them.
 */
async function reach(events: readonly RegExp[], from: number, given: object): Promise<void> {
  let missing = events;
  for (let seed = from; seed < from + 20 && missing.length > 0; seed++) {
    const options = { seed, replicas: 3, learners: true, ...given };
    const { violation, coverage } = await runSeed(options);
    assert.equal(violation, null, replayCommand(options));
    missing = missing.filter((event) => ![...coverage.keys()].some((name) => event.test(name)));
  }
  assert.deepEqual(missing, []);
}

test("reads at learners are linearizable while these are promoted or removed", () =>
  reach([/^learner: served during/], 920_009, {
    operations: 40,
    purgesTombstones: false,
    outage: false,
  }));

test("learners converge behind a firewall, and after a purge and a truncation", () =>
  reach(
    [
      /behind a firewall/,
      /(revived|promoted) after a purge/,
      /(revived|promoted) after a truncation/,
    ],
    5,
    { operations: 60, purgesTombstones: true, outage: true },
  ));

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
