/** The capacities of real stores, and outages without a fixed length. */
import { redisUrl } from "../../../../cli/dev/layout.ts";
import { inspectStore } from "../../../../server/store/open.ts";
import { inspectRedis } from "../../../../store/redis/inspect.ts";
import type { Api } from "../../../support/api.ts";
import { eventually, hangTimeoutMs } from "../../../support/wait.ts";
import type { TortureCluster } from "../../torture/cluster.ts";
import type { Storage } from "../stack.ts";
import { COMMAND_MS } from "./epoxy.ts";
import { storeUrl } from "./stores.ts";

export function createStorage(cluster: TortureCluster): Storage {
  const hasRedis = (datacenter: number) => cluster.stores.kindOf(datacenter) === "redis";
  const usedBytes = async (datacenter: number) =>
    (await inspectStore(storeUrl(cluster, datacenter), hangTimeoutMs)).usedBytes();
  const setMaxmemory = async (datacenter: number, bytes: number) => {
    const redis = inspectRedis(redisUrl(cluster.place(datacenter)), hangTimeoutMs);
    await eventually("Redis is up", hangTimeoutMs, redis.isReady);
    await redis.call("CONFIG", "SET", "maxmemory", `${bytes}`);
  };
  const servesReads = async (api: Api) =>
    (await api.request("GET", "/readyz?for=reads")).status === 200;
  /** One of them may be a learner. */
  const untilReady = (datacenters: readonly number[]) =>
    eventually(`datacenters ${datacenters} serve reads`, COMMAND_MS, async () =>
      (await Promise.all(datacenters.flatMap(cluster.apis).map(servesReads))).every(Boolean),
    );
  /** A server reads `storeCapacity` only when it starts. */
  const restartWith = async (datacenter: number, capacityBytes: number | null) => {
    cluster.stores.setCapacity(datacenter, capacityBytes);
    await cluster.stop(datacenter, "server");
    cluster.start(datacenter, "server");
    await untilReady([datacenter]);
  };
  return {
    fillerBytes: 256 * 1024,
    fillerPauseMs: 1_500,
    async limit(freeBytes) {
      const capacityOf = async (datacenter: number) =>
        freeBytes === null ? null : (await usedBytes(datacenter)) + freeBytes;
      for (const each of cluster.datacenters)
        if (hasRedis(each)) await setMaxmemory(each, (await capacityOf(each)) ?? 0);
      for (const each of cluster.datacenters)
        if (!hasRedis(each)) await restartWith(each, await capacityOf(each));
      await untilReady(cluster.datacenters);
    },
    async fill(datacenter) {
      if (hasRedis(datacenter)) await setMaxmemory(datacenter, 1);
      return hasRedis(datacenter);
    },
    async takeDown(datacenter, kind) {
      if (kind === "crash") {
        await cluster.kill(datacenter, "server", "worker");
        return () => cluster.start(datacenter, "server", "worker");
      }
      for (const other of cluster.datacenters.filter((each) => each !== datacenter)) {
        cluster.links.partition(datacenter, other, "silent");
        cluster.links.partition(other, datacenter, "silent");
      }
      return () => cluster.links.heal();
    },
    async stateOf(datacenter) {
      const { text } = await cluster
        .api(datacenter)
        .request("GET", "/metrics", { timeoutMs: hangTimeoutMs });
      return {
        epoch: Number(/^epoxy_epoch (\d+)$/m.exec(text)?.[1]),
        isReady: await servesReads(cluster.api(datacenter)),
        logBoundBytes: Number(/^epoxy_log_bound_bytes (\d+)$/m.exec(text)?.[1] ?? 0),
      };
    },
    hasPruned: async (datacenter, instance) =>
      (
        await cluster
          .api(datacenter)
          .request("GET", `/v1/instances/${instance}`, { timeoutMs: hangTimeoutMs })
      ).status === 404,
  };
}
