/** Checks and empties the stores of a campaign's cluster. */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { redisUrl } from "../../../../cli/dev/layout.ts";
import { asEpoxyUser } from "../../../../cli/dev/redis-files.ts";
import { inspectRedis } from "../../../../proposals/store/redis/inspect.ts";
import { untilStoresAgree } from "../../../support/store-totals.ts";
import { eventually, hangTimeoutMs } from "../../../support/wait.ts";
import type { TortureCluster } from "../../torture/cluster.ts";
import type { Stack } from "../stack.ts";

/** The URL of a datacenter's store, without a proxy. */
export function storeUrl(cluster: TortureCluster, datacenter: number): string {
  return cluster.stores.databaseOf(datacenter)?.url ?? asEpoxyUser(redisUrl(cluster.place(datacenter)));
}

/** @throws Error if the digests differ, or if the totals that a PostgreSQL store keeps differ from its rows */
export async function checkStores(cluster: TortureCluster, { count }: Pick<Stack, "count">): Promise<void> {
  await untilStoresAgree(cluster.datacenters.map((datacenter) => storeUrl(cluster, datacenter)));
  count("stores: digests and totals agree");
}

/** All processes of these datacenters must be down. Resolves when their stores are up and empty. */
export async function emptyStores(cluster: TortureCluster, datacenters = cluster.datacenters): Promise<void> {
  await Promise.all(
    datacenters.map(async (datacenter) => {
      const place = cluster.place(datacenter);
      rmSync(join(place.folder, "redis", "appendonlydir"), { recursive: true });
      cluster.start(datacenter, "redis");
      await cluster.stores.databaseOf(datacenter)?.empty();
      await eventually("Redis is up", hangTimeoutMs, () => inspectRedis(redisUrl(place), 1_000).isReady());
    }),
  );
}
