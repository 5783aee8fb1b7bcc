import assert from "node:assert/strict";
import { test } from "node:test";
import { queryRedis } from "../../store/redis/probe.ts";
import { openRedisStore } from "../../store/redis/store.ts";
import { silentLog } from "../server/fake-replica.ts";
import { startRedis } from "../support/redis.ts";
import { createMemoryCluster, until } from "../support/steady-cluster.ts";
import { set } from "../support/virtual-cluster.ts";
import { increment } from "./store-harness.ts";

test("after FLUSHALL, reads and writes get the store's message, and do not blame the quorum", async (t) => {
  const redis = await startRedis();
  t.after(() => redis.stop());
  const store = await openRedisStore({ url: redis.url, processId: "test", log: silentLog });
  const cluster = await createMemoryCluster({ datacenters: 2 });
  t.after(() => cluster.stop().then(() => store.close()));
  await cluster.process(2).stop();
  await cluster.start(2, { store: () => store });
  await cluster.form(2);
  await queryRedis(redis.url, [["FLUSHALL"]]);
  // A write finds the loss. If a background read comes first, the replica takes the store for a new
  // one, and says that it is joining.
  await assert.rejects(store.transact(increment("n")));
  await until("its heartbeats have stopped", () => !cluster.replica(2).report().quorum);
  for (const call of [
    () => cluster.local(2, "k"),
    () => cluster.read(2, "k"),
    () => cluster.propose(2, set("k", "v")),
  ])
    await assert.rejects(call, {
      code: "notReady",
      message: cluster.replica(2).report().self === null ? /joining/ : /Redis.*emptied/,
    });
});
