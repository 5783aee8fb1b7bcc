/**
 * Random crashes, pauses, partitions, lossy links, clock skew and voter changes. At most a minority
 * fails for good.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { fixedLimits } from "../../../../protocol/limits.ts";
import { eventually } from "../../../support/wait.ts";
import { type Run, restOfFiveMsMax, type TortureCase } from "../case.ts";
import { lacksCompiler } from "../disk/synced.ts";
import {
  down,
  killedFor,
  paused,
  powerLoss,
  readyAgain,
  some,
  split,
  storeDown,
} from "../faults.ts";
import { watchGrowth } from "../growth.ts";
import { requestVote, untilVotes } from "../members.ts";

export const cases: readonly TortureCase[] = [
  { name: "mixed", what: "a random mix at three datacenters", seconds: 45, inject: mix },
  {
    name: "mixed-of-five",
    what: "a random mix at five datacenters, two of them bad at once",
    datacenters: 5,
    seconds: 45,
    restMsMax: restOfFiveMsMax,
    inject: mix,
  },
  {
    name: "soak",
    what: "an hour of light load with a fault of the mix each minute: memory, Redis, its log and descriptors stay as they are",
    seconds: 3_600,
    restMsMax: 400,
    inject: soak,
  },
  {
    name: "soak-postgres",
    what: "the same on PostgreSQL, with power losses and a full change stream: memory, table sizes and commit latency level off",
    seconds: 3_600,
    restMsMax: 400,
    store: "postgres",
    needs: lacksCompiler,
    inject: async (run) => void (await Promise.all([soak(run), fillChanges(run)])),
  },
];

const minuteMs = 60_000;
const hourMs = 3_600_000;
const kinds = {
  server: 4,
  store: 3,
  pause: 3,
  pauseAll: 1,
  partition: 3,
  faultProfile: 3,
  clock: 2,
  voters: 2,
  everything: 1,
} as const;

async function mix(run: Run): Promise<void> {
  for (;;) {
    await one(run);
    // Not after the last: its healing is timed.
    if (performance.now() >= run.endMs) return;
    await sleep(run.rng.between(500, 2_000));
  }
}

/**
 * Each minute ends with a fault, the last one too: a rest after it would count as healing time. The
 * first datacenter's processes are never killed, so their memory shows leaks.
 */
async function soak(run: Run): Promise<void> {
  const growth = watchGrowth(run);
  try {
    while (performance.now() < run.endMs) {
      await sleep(Math.max(0, Math.min(minuteMs, run.endMs - performance.now())));
      const others = run.cluster.datacenters.slice(1);
      if (run.cluster.stores.kindOf(1) === "postgres" && run.rng.chance(0.25))
        await powerLoss(run, some(run, run.rng.between(1, 2), others));
      else await one(run, others);
    }
  } finally {
    await growth.stop();
  }
}

/**
 * Writes enough to fill the change stream within the first fifth of the run. Its table can level
 * off only once it is trimmed.
 */
async function fillChanges({ cluster, endMs, prefix }: Run): Promise<void> {
  const body = "x".repeat(128 * 1024);
  const everyMs = (endMs - performance.now()) / 5 / (fixedLimits.changesBytesKept / body.length);
  for (
    let nextMs = performance.now();
    nextMs < endMs;
    nextMs = Math.max(nextMs + everyMs, performance.now())
  ) {
    await sleep(Math.max(0, nextMs - performance.now()));
    // It is no part of the history, and may fail during a fault.
    await cluster
      .api(1)
      .request("PUT", `/v1/kv/filler/${prefix}`, { body })
      .catch(() => undefined);
  }
}

/**
 * One fault of the mix, until all are ready again.
 * @param among datacenters whose processes may be killed
 */
async function one(run: Run, among = run.cluster.datacenters): Promise<void> {
  const { cluster, rng } = run;
  const bad = Math.floor((cluster.datacenters.length - 1) / 2);
  const ms = rng.between(500, 5_000);
  const at = some(run, rng.between(1, bad), among);
  switch (rng.weighted(kinds)) {
    case "server":
      await down(run, "server killed", at, ms, "server");
      break;
    case "store":
      await storeDown(run, at, ms);
      break;
    case "pause":
      await paused(run, "server paused", at, ms, "server");
      break;
    case "pauseAll":
      await paused(run, "datacenter paused", at, ms, "server", "redis");
      break;
    case "partition":
      await run.fault("partitioned", at, async () => {
        split(run, at, rng.chance(0.5) ? "silent" : "refused");
        await sleep(ms);
        cluster.links.heal();
      });
      break;
    case "faultProfile":
      await run.fault("bad links", [], async () => {
        for (const from of cluster.datacenters)
          for (const to of cluster.datacenters)
            cluster.links.set(
              from,
              to,
              { delayMs: [0, 100], loss: 0.1, duplication: 0.1, late: 0.01, lateMs: 10_000 },
              rng.fork(`${from}>${to}`),
            );
        await down(run, "server killed", at, ms, "server");
        cluster.links.heal();
      });
      break;
    case "clock":
      await run.fault("clock wrong", at, async () => {
        for (const each of at)
          cluster.setClock(each, { offsetMs: rng.pick([-hourMs, hourMs]), rate: 1 });
        await sleep(ms);
        for (const each of at) cluster.setClock(each, null);
      });
      break;
    case "voters":
      await votersChange(run, at, ms);
      break;
    case "everything":
      await down(run, "everything killed", among, 500, "server", "redis");
      break;
  }
  await readyAgain(run);
}

/**
 * The vote of one is taken and given back, while the server of another one, or of itself, is
 * killed.
 */
async function votersChange(run: Run, killed: readonly number[], ms: number): Promise<void> {
  // The first one has the coordinator.
  const number = run.rng.pick(run.cluster.datacenters.slice(1));
  const member = run.cluster.place(number);
  // A restarted server is ready before it knows where the coordinator is.
  const wish = (voter: boolean) =>
    eventually("the change is accepted", 30_000, () =>
      requestVote(run, member, voter).then(() => true),
    );
  await run.fault("vote taken and given", [...new Set([number, ...killed])], async () => {
    await wish(false);
    // Not until they are ready: one that does not vote never is.
    await killedFor(run, killed, ms, "server");
    await untilVotes(run, member, false);
    await wish(true);
    await untilVotes(run, member, true);
  });
}
