import type { TestContext } from "node:test";
import { openRedisStore } from "../../store/redis/store.ts";
import { silentLog } from "../server/fake-replica.ts";
import { purge } from "./deleted-folder.ts";
import { startRedis } from "./redis.ts";
import { serveDatacenter } from "./served-cluster.ts";
import { createMemoryCluster, until } from "./steady-cluster.ts";
import { useSteadyTimeouts } from "./steady-server.ts";
import { set } from "./virtual-cluster.ts";

/**
 * Writes, deletes and purges a key in a cluster whose first datacenter is on Redis, and restarts
 * that server. No periodic step of a minute runs again during the test.
 *
 * @returns the server's API address, as soon as it has a quorum
 */
export async function purgedBeforeRestart(t: TestContext, key: string, value: string) {
  useSteadyTimeouts(t);
  const cluster = await createMemoryCluster({
    datacenters: 3,
    limits: { bucketsEveryMs: 3_600_000 },
  });
  t.after(() => cluster.stop());
  const redis = await startRedis();
  let store = null;
  t.after(async () => {
    await store?.close();
    await redis.stop();
  });
  const restart = async () => {
    await cluster.process(1).stop();
    await store?.close();
    store = await openRedisStore({ url: redis.url, processId: "test", log: silentLog });
    await cluster.start(1, { store: () => store });
  };
  await restart();
  await cluster.form(3);
  await cluster.propose(1, set(key, value));
  await cluster.propose(1, { kind: "delete", key });
  await purge(cluster, [key]);
  await restart();
  const { apiUrl } = await serveDatacenter(t, cluster, 1, { tokens: [], store });
  await until("the server has a quorum", () => cluster.replica(1).report().quorum);
  return apiUrl;
}
