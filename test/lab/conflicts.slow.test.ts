/** The lab under conflicts: every protocol is safe, and a seed repeats its figures. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { runSetting } from "../../sim/lab/run.ts";
import { isShipped, protocolNames } from "../../sim/lab/setting.ts";
import { setting } from "./short-run.ts";

describe("under conflicts, late messages and reads every run is safe", () => {
  // runSetting throws where it was not: decisions, orders of writes, real time, and the simulator's
  // invariants.
  for (const protocol of protocolNames) {
    for (const seed of isShipped(protocol) ? [1] : [1, 2, 3]) {
      test(`${protocol}: seed ${seed}`, async () => {
        const workload = { ...setting(protocol, 0.5).workload, readShare: 0.3 };
        const report = await runSetting(setting(protocol, 0.5, { workload, seed, jitter: 0.5 }));
        assert.equal(report.unanswered, 0);
      });
    }
  }
});

test("with f = 1 Atlas and Tempo need one round whatever the conflicts; EPaxos* does not", async () => {
  for (const protocol of ["atlas-f1", "tempo-f1"] as const)
    assert.equal((await runSetting(setting(protocol, 1))).fastShare, 1);
  assert.ok(((await runSetting(setting("epaxos-star", 1))).fastShare as number) < 1);
});

test("the same seed gives the same report, another one does not", async () => {
  const run = (seed: number) =>
    runSetting(setting("epaxos-star", 0.3, { seed, jitter: 0.1, seconds: 2 }));
  const first = await run(7);
  assert.deepEqual(await run(7), first);
  assert.notDeepEqual(await run(8), first);
});
