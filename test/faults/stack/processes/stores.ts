/** Checks and empties the stores of a campaign's cluster. */
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { redisUrl } from "../../../../cli/dev/layout.ts";
import { asEpoxyUser } from "../../../../cli/dev/redis-files.ts";
import { inspectRedis } from "../../../../store/redis/inspect.ts";
import { runCli } from "../../../cli/api-stub.ts";
import { untilStoresAgree } from "../../../support/store-totals.ts";
import { eventually, hangTimeoutMs } from "../../../support/wait.ts";
import { serversOf, type TortureCluster } from "../../torture/cluster.ts";
import { countersAt } from "../../torture/scrape.ts";
import type { Stack } from "../stack.ts";

/** The URL of a datacenter's store, without a proxy. */
export function storeUrl(cluster: TortureCluster, datacenter: number): string {
  return (
    cluster.stores.databaseOf(datacenter)?.url ?? asEpoxyUser(redisUrl(cluster.place(datacenter)))
  );
}

/**
 * @throws Error if the digests or the records differ, or if the totals that a PostgreSQL store
 *   keeps differ from its rows
 */
export async function checkStores(
  cluster: TortureCluster,
  { count }: Pick<Stack, "count">,
): Promise<void> {
  await untilConverged(cluster);
  count("stores: digests and totals agree");
  const { code, stdout, stderr } = await runCli([
    "verify",
    "--api",
    cluster.api(cluster.datacenters[0]).url,
  ]);
  assert.equal(code, 0, `epoxy verify: ${stdout}${stderr}`);
}

/**
 * A quorum of fast stores can leave a slow one minutes behind, depending on the machine. So the
 * wait goes on for as long as the replication lag shrinks.
 */
async function untilConverged(cluster: TortureCluster): Promise<void> {
  const urls = cluster.datacenters.map((datacenter) => storeUrl(cluster, datacenter));
  for (let lag = await totalLag(cluster); ; ) {
    try {
      return await untilStoresAgree(urls);
    } catch (error) {
      const before = lag;
      lag = await totalLag(cluster);
      if (lag >= before)
        throw new Error(`${(error as Error).message}, with a lag of ${lag} instances`);
    }
  }
}

async function totalLag(cluster: TortureCluster): Promise<number> {
  const lags = await Promise.all(
    serversOf(cluster).map(({ api }) =>
      // A server may still be starting after the last fault.
      countersAt(api, "epoxy_peer_lag_instances").catch(() => new Map<string, number>()),
    ),
  );
  return lags.flatMap((byPeer) => [...byPeer.values()]).reduce((sum, lag) => sum + lag, 0);
}

/** All processes of these datacenters must be down. Resolves when their stores are up and empty. */
export async function emptyStores(
  cluster: TortureCluster,
  datacenters = cluster.datacenters,
): Promise<void> {
  await Promise.all(
    datacenters.map(async (datacenter) => {
      const place = cluster.place(datacenter);
      rmSync(join(place.folder, "redis", "appendonlydir"), { recursive: true });
      cluster.start(datacenter, "redis");
      await cluster.stores.databaseOf(datacenter)?.empty();
      await eventually("Redis is up", hangTimeoutMs, () =>
        inspectRedis(redisUrl(place), 1_000).isReady(),
      );
    }),
  );
}
