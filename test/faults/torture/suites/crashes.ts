/**
 * Processes killed under load: servers, Redis, workers, one at a time and all at once, and at
 * chosen steps of the protocol.
 */
import { rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import { type Run, restOfFiveMsMax, type TortureCase } from "../case.ts";
import { lacksCompiler, newestLog } from "../disk/synced.ts";
import { steps } from "../failpoints/steps.ts";
import { down, inTurn, powerLoss, readyAgain, redisFolder, restartAll, some } from "../faults.ts";

export const cases: readonly TortureCase[] = [
  {
    name: "kill-server",
    what: "kill -9 of one server after the other, each back after up to 3 s",
    seconds: 40,
    inject: (run) =>
      inTurn(run, (datacenter) =>
        down(run, "server killed", [datacenter], run.rng.between(0, 3_000), "server"),
      ),
  },
  {
    name: "kill-two-servers",
    what: "kill -9 of two servers of five at once",
    datacenters: 5,
    seconds: 40,
    restMsMax: restOfFiveMsMax,
    inject: (run) =>
      inTurn(run, () =>
        down(run, "two servers killed", some(run, 2), run.rng.between(0, 5_000), "server"),
      ),
  },
  {
    name: "kill-all-servers",
    what: "kill -9 of all servers at once",
    seconds: 40,
    inject: (run) =>
      inTurn(run, () =>
        down(
          run,
          "all servers killed",
          run.cluster.datacenters,
          run.rng.between(0, 1_000),
          "server",
        ),
      ),
  },
  {
    name: "kill-at-step",
    what: "a server ends itself at a chosen step of the protocol, and is back at once",
    seconds: 40,
    inject: async (run) => {
      const order = run.rng.shuffle(steps);
      let ended = 0;
      const one = async (datacenter: number) => {
        const step = order.shift() as string;
        order.push(step);
        if (await endAt(run, datacenter, step)) ended++;
      };
      await inTurn(run, one);
      // Recovery steps are not reached while the cluster is healthy.
      for (let attempts = 0; ended === 0 && attempts < steps.length; attempts++)
        await one(run.rng.pick(run.cluster.datacenters));
      if (ended === 0) run.violation("no server came to any of its steps");
    },
  },
  {
    name: "kill-redis",
    what: "kill -9 of one Redis after the other, the server staying up",
    seconds: 40,
    inject: (run) =>
      inTurn(run, (datacenter) =>
        down(run, "Redis killed", [datacenter], run.rng.between(0, 3_000), "redis"),
      ),
  },
  {
    name: "power-loss",
    what: "every process of every datacenter killed at once, each log truncated to its last sync",
    seconds: 40,
    needs: lacksCompiler,
    inject: (run) => inTurn(run, () => powerLoss(run)),
  },
  {
    name: "power-loss-everysec",
    what: "the same with appendfsync everysec, each log truncated to its length a second before: the campaign must detect the loss",
    seconds: 1,
    mustLose: true,
    inject: (run) => lastSecondGone(run),
  },
];

/**
 * Abandons a failpoint that is not reached within a few seconds, such as those of a recovery.
 * @returns whether the server crashed at it
 */
async function endAt(run: Run, datacenter: number, step: string): Promise<boolean> {
  const { cluster } = run;
  const before = cluster.pid(datacenter, "server");
  let hasEnded = false;
  await run.fault(`server ends at: ${step}`, [datacenter], async () => {
    const file = cluster.failpointFile(datacenter, "server");
    writeFileSync(file, step);
    for (
      let waited = 0;
      waited < 3_000 && cluster.pid(datacenter, "server") === before;
      waited += 50
    )
      await sleep(50);
    hasEnded = cluster.pid(datacenter, "server") !== before;
    if (hasEnded) run.expectDeath();
    run.count(hasEnded ? "servers ended at a step" : "steps nobody took");
    rmSync(file, { force: true });
    cluster.start(datacenter, "server");
  });
  await readyAgain(run, [datacenter]);
  return hasEnded;
}

/**
 * Redis syncs once a second, so the last second may be lost. The servers check its settings too
 * seldom to prevent this.
 */
async function lastSecondGone(run: Run): Promise<void> {
  const { cluster } = run;
  await run.fault("power loss everywhere, the last second gone", cluster.datacenters, async () => {
    for (const datacenter of cluster.datacenters) {
      const redis = new Redis(cluster.place(datacenter).storePort, "127.0.0.1");
      await redis.config("SET", "appendfsync", "everysec");
      redis.disconnect();
    }
    await sleep(500);
    const logs = cluster.datacenters.map((datacenter) => newestLog(redisFolder(run, datacenter)));
    const synced = logs.map((log) => statSync(log).size);
    await sleep(1_000);
    await Promise.all(cluster.datacenters.map((datacenter) => cluster.kill(datacenter)));
    for (const [i, log] of logs.entries()) {
      run.count("bytes truncated", statSync(log).size - (synced[i] as number));
      truncateSync(log, synced[i]);
    }
    await restartAll(run);
  });
  await readyAgain(run);
}
