/** Redis as operators set it up, and a datacenter whose Redis has just had its log turned on. */

import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { redisUrl } from "../../../../cli/dev/layout.ts";
import { queryRedis } from "../../../../store/redis/probe.ts";
import { deployed } from "../../../support/redis.ts";
import type { Run, TortureCase } from "../case.ts";
import { lacksCompiler, truncateToSynced } from "../disk/synced.ts";
import { inTurn, readyAgain, untilResponding } from "../faults.ts";

/** Between two keys of the file: with a few hundred of them it takes longer than the fault. */
const SAVE_DELAY_US = 200_000;

export const cases: readonly TortureCase[] = [
  {
    name: "redis-as-deployed",
    what: "the default user of each Redis is disabled, as in deploy/redis, and then all of them are restarted repeatedly",
    seconds: 30,
    destroysCluster: true,
    async inject(run) {
      await run.fault("the files of deploy/redis", run.cluster.datacenters, async () => {
        await Promise.all(run.cluster.datacenters.map((datacenter) => deploy(run, datacenter)));
      });
      await readyAgain(run);
      await inTurn(run, () => restartAll(run));
    },
  },
  {
    name: "power-loss-in-first-log",
    what: "the power fails while Redis writes its first append-only file, which a server that has just started must not vote on",
    datacenters: 1,
    seconds: 20,
    needs: lacksCompiler,
    inject: (run) => inTurn(run, (datacenter) => lossInFirstLog(run, datacenter)),
  },
];

async function deploy({ cluster }: Run, datacenter: number): Promise<void> {
  const { folder, storePort } = cluster.place(datacenter);
  await cluster.stop(datacenter);
  deployed(folder, { data: join(folder, "redis"), port: storePort });
  cluster.start(datacenter);
}

async function restartAll(run: Run): Promise<void> {
  const { cluster } = run;
  await run.fault("every Redis restarted", cluster.datacenters, async () => {
    await Promise.all(cluster.datacenters.map((datacenter) => cluster.stop(datacenter, "redis")));
    for (const datacenter of cluster.datacenters) cluster.start(datacenter, "redis");
    run.count("restarts of every Redis");
  });
  await readyAgain(run);
}

async function lossInFirstLog(run: Run, datacenter: number): Promise<void> {
  const { cluster } = run;
  const place = cluster.place(datacenter);
  const set = (name: string, value: string) =>
    queryRedis(redisUrl(place), [["CONFIG", "SET", name, value]]);
  await run.fault("power loss in the first log", [datacenter], async () => {
    await cluster.stop(datacenter, "server", "worker");
    await set("appendonly", "no");
    await set("rdb-key-save-delay", `${SAVE_DELAY_US}`);
    await set("appendonly", "yes");
    cluster.start(datacenter, "server", "worker");
    await untilResponding(run, datacenter);
    for (let waited = 0; waited < 2_000; waited += 100) {
      if (await cluster.api(datacenter).isReady())
        run.violation("ready while Redis writes its first append-only file");
      await sleep(100);
    }
    await cluster.kill(datacenter);
    run.count("bytes truncated", truncateToSynced(join(place.folder, "redis")));
    cluster.start(datacenter, "redis");
    await sleep(500);
    cluster.start(datacenter);
  });
  await readyAgain(run);
}
