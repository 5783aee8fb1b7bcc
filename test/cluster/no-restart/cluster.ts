/**
 * Three datacenters, each with two servers, whose processes stay dead once they are killed, for
 * every file of this folder.
 */
import { after, before } from "node:test";
import type { Api } from "../../support/api.ts";
import { startCluster, type TestCluster } from "../../support/cluster.ts";

export let cluster: TestCluster;
before(async () => {
  cluster = await startCluster({ servers: 2, noRestart: true });
});
after(() => cluster?.end());

/** The second server of a datacenter: the first ones are dead at the end of contention.ts. */
export const second = (datacenter: number): Api => cluster.api(datacenter, 2);
