import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { Redis } from "ioredis";
import { asEpoxyUser } from "../../cli/dev/redis-files.ts";
import { openRedisStore } from "../../store/redis/store.ts";
import { noLog } from "../support/log.ts";
import { startShippedRedis } from "../support/redis.ts";
import { createMemoryCluster, until } from "../support/steady-cluster.ts";
import { hangTimeoutMs } from "../support/wait.ts";
import { damageSuite, isMarked } from "./damage-suite.ts";

async function start(t) {
  const server = await startShippedRedis();
  const admin = new Redis(server.url);
  const store = await openRedisStore({
    url: asEpoxyUser(server.url),
    processId: "p",
    log: noLog,
    commandTimeoutMs: hangTimeoutMs,
  });
  const cluster = await createMemoryCluster({ datacenters: 4 });
  t.after(async () => {
    admin.disconnect();
    await cluster.stop().finally(store.close).finally(server.stop);
  });
  await cluster.process(3).stop();
  await cluster.start(3, { store: () => store });
  await cluster.form(3);
  while (await store.buildLiveIndex(9, 100));
  return {
    cluster,
    store,
    until,
    get: (name) => admin.getBuffer(name),
    overwrite: (name, bytes) => admin.set(name, bytes),
    remove: (name) => admin.del(name),
  };
}

describe("damage in Redis", { concurrency: true }, () => damageSuite(start, { keepsNames: true }));

for (const set of ["s:state", "s:bounds"])
  test(`INTEGRITY 1: the loss of ${set}, a part of the index, is proved`, async (t) => {
    const { cluster, store, remove } = await start(t);
    if (set === "s:bounds") assert.ok(await store.moveNames(1));
    assert.equal(await store.integrity.countLost(), 0);
    await remove(set);
    await cluster.replica(3).scanStore();
    assert.ok(isMarked(cluster.replica(3)));
  });
