/**
 * One short run of the whole-stack campaign on real processes, with Redis and PostgreSQL.
 * `npm run faults -- stack --processes` runs more.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { scaled } from "../../support/wait.ts";
import { startTortureCluster } from "../torture/cluster.ts";
import { runOnProcesses } from "./processes/run.ts";
import { createTally } from "./tally.ts";

test("the whole stack keeps its promises under faults and across a restore", {
  timeout: scaled(600_000),
}, async (t) => {
  const cluster = await startTortureCluster(3, {
    stores: ["redis", "postgres", "redis"],
    audited: true,
  });
  t.after(() => cluster.end());
  const tally = createTally();
  assert.deepEqual(
    await runOnProcesses(cluster, 1, tally.count, {
      faultsMs: 3_000,
      longPartition: false,
      outage: false,
      learner: undefined,
      flood: undefined,
      restores: 1,
      losesDisk: false,
      expiresSession: false,
    }),
    [],
  );
  assert.ok(tally.of("lock: acquired after a restore") > 0, tally.describe());
  assert.ok(tally.of("fault: store 2 (postgres) server killed") > 0, tally.describe());
  for (const what of ["consul: limits checked", "consul: restore checked"])
    assert.equal(tally.of(what), 1, tally.describe());
  assert.equal(tally.of("restore: into postgres"), 1, tally.describe());
});
