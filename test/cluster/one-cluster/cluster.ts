/**
 * Three datacenters, for every file of this folder, and a learner for learner.ts. Each leaves the
 * three as it found them, but for the last one.
 */
import { after, before } from "node:test";
import { startCluster, type TestCluster } from "../../support/cluster.ts";

export let cluster: TestCluster;
before(async () => {
  cluster = await startCluster({ learners: 1 });
});
after(() => cluster?.end());
