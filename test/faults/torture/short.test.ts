/**
 * Six faults of the plan, each once or twice, one after the other on one cluster;
 * `npm run faults -- torture` has all of them and more time.
 */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { scaled } from "../../support/wait.ts";
import type { TortureCase } from "./case.ts";
import { startTortureCluster, type TortureCluster } from "./cluster.ts";
import { lineOf } from "./report.ts";
import { runCase } from "./run.ts";
import { cases as crashes } from "./suites/crashes.ts";
import { cases as links } from "./suites/links.ts";
import { cases as pauses } from "./suites/pauses.ts";
import { cases as stores } from "./suites/stores.ts";

/** The last one leaves a cluster without a datacenter: the others begin with three. */
const wanted = [
  "kill-at-step",
  "kill-redis",
  "pause-server",
  "one-cut-off",
  "loss",
  "redis-emptied",
];
/** The campaign allows 15 s. Here a slow machine must not look like a fault. */
const phases = {
  healthyMs: 500,
  faultsMs: 1_000,
  healedMs: 500,
  healedWithinMs: scaled(60_000),
  respondsWithinMs: scaled(60_000),
};
/** A longer think time than in the campaign, because other tests share the CPU. */
const restMsMax = 100;
// A fixed seed keeps this test repeatable; the campaign covers others. With it, a server crashes
// just after sending a pre-accept, which every write reaches, and each fault lasts one to five
// seconds.
const seed = process.env["SEED"] ?? "8";

describe("faults under load", () => {
  const all = [...crashes, ...links, ...pauses, ...stores];
  let cluster: TortureCluster;
  before(async () => {
    cluster = await startTortureCluster(3);
  });
  after(() => cluster.end());

  for (const name of wanted) {
    test(name, { timeout: scaled(300_000) }, async (t) => {
      const torture = { ...(all.find((each) => each.name === name) as TortureCase), restMsMax };
      const result = await runCase(cluster, { suite: "short", torture, seed, phases });
      t.diagnostic(lineOf(result));
      assert.deepEqual(result.violations, [], `SEED=${seed}`);
    });
  }
});
