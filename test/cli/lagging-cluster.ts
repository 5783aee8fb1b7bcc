/** A cluster for the tests of stale backups and exports. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { adminToken, servedCluster } from "../support/served-cluster.ts";
import { until } from "../support/steady-cluster.ts";
import { set } from "../support/virtual-cluster.ts";
import { runCli } from "./api-stub.ts";

/**
 * All datacenters have the key `early`. The one at `behind` is partitioned, and lacks the key
 * `late`.
 */
export async function laggingCluster(t: TestContext) {
  const { cluster, places } = await servedCluster(t);
  await cluster.propose(3, set("early", "1"));
  cluster.isolate(3);
  await until("3 has lost its quorum", () => !cluster.replica(3).report().quorum);
  await cluster.propose(1, set("late", "2"));
  const folder = mkdtempSync(join(tmpdir(), "epoxy-lagging-"));
  t.after(() => rmSync(folder, { recursive: true }));
  return { cluster, folder, healthy: places[0].apiUrl, behind: places[2].apiUrl };
}

export const runAt = (urls: readonly string[], ...args: string[]) =>
  runCli([...args, "--api", urls.join()], { env: { EPOXY_TOKEN: adminToken } });
