/**
 * `--bootstrap` starts no second cluster beside the configured replicas. The cases with Temporal
 * are in test/workflows/one-temporal.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { restoreKeys } from "../../proposals/backup/restore.ts";
import { openRedisStore } from "../../store/redis/store.ts";
import { peerPortOf, startWithBootstrap } from "../support/bootstrapping.ts";
import { freePort } from "../support/ports.ts";
import { startRedis } from "../support/redis.ts";
import { createMemoryCluster, formed } from "../support/steady-cluster.ts";
import { useSteadySystemClock } from "../support/steady-server.ts";
import { silentLog } from "./fake-replica.ts";

const listing = (...urls: string[]) => ({
  replicas: urls.map((url, i) => ({ name: `dc-${i + 2}`, peerUrl: url, apiUrl: url })),
});

test("an empty Redis beside a member is refused at every restart, and a restored one starts", async (t) => {
  useSteadySystemClock(t);
  const [redis, cluster] = await Promise.all([startRedis(), formed(t, { datacenters: 2 })]);
  t.after(() => redis.stop());
  const config = listing(await peerPortOf(t, cluster.replica(2)));
  for (let restarts = 0; restarts < 2; restarts++)
    assert.match(
      await startWithBootstrap(t, redis.url, config),
      /second cluster .* dc-2 \(http.* is a member .* without --bootstrap/,
    );

  // A server writes its incarnation when it starts, so the restore takes another database.
  const url = `${redis.url}/1`;
  const store = await openRedisStore({ url, processId: "restore", log: silentLog });
  async function* backup() {
    yield ["k", { value: new Uint8Array([1]), version: 1 }, 0] as never;
    return { restores: 0, floor: null };
  }
  await restoreKeys(backup(), {
    store,
    place: "Redis",
    incarnation: "0".repeat(32),
    onProgress() {},
  });
  await store.close();
  assert.equal(await startWithBootstrap(t, url, config), "serves");
});

test("a new cluster purges tombstones", async (t) => {
  useSteadySystemClock(t);
  const redis = await startRedis();
  t.after(() => redis.stop());
  let cluster = {};
  await startWithBootstrap(t, redis.url, {}, async (url) => {
    cluster = await (await fetch(`${url}/v1/cluster`)).json();
  });
  assert.equal(cluster.forgetsDeletedKeys, true);
});

test("a first start works while the others wait or are not up, and a restart works once they are members", async (t) => {
  useSteadySystemClock(t);
  const [redis, others] = await Promise.all([
    startRedis(),
    createMemoryCluster({ datacenters: 1 }),
  ]);
  t.after(() => Promise.all([redis.stop(), others.stop()]));
  const config = listing(
    await peerPortOf(t, others.replica(1)),
    `http://127.0.0.1:${await freePort()}`,
  );
  assert.equal(await startWithBootstrap(t, redis.url, config), "serves");
  await others.begin();
  assert.equal(await startWithBootstrap(t, redis.url, config), "serves");
});
