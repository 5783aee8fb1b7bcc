/**
 * Detects leaks by sampling the cluster's memory, data sizes and commit latency every few seconds.
 */

import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { Redis } from "ioredis";
import { fixedLimits } from "../../../protocol/limits.ts";
import { quantile } from "../../../sim/lab/quantile.ts";
import { sql } from "../../support/postgres-admin.ts";
import type { Run } from "./case.ts";
import { parts, type TortureCluster } from "./cluster.ts";
import { descriptors, rssMiB } from "./processes.ts";
import { countersAt } from "./scrape.ts";

const everyMs = 20_000;
const instancesKept = "records of instances";
const commitLatency = "mean commit latency at dc-1, ms";
/**
 * The last quarter may be so many times the second one: compilers, caches and logs between two
 * rewrites have their own pace.
 */
const growthMax = 1.3;
/**
 * Growth below this size is ignored. Redis keeps up to 256 MiB of recent changes and two days of
 * idempotency records, which is no leak. So the records that must be pruned within minutes are
 * counted separately.
 */
function slackOf(name: string): number {
  if (/^(memory|data|log) of a redis/i.test(name)) return 256;
  return (
    { [instancesKept]: 2_000, [commitLatency]: 2 }[name] ?? (name.startsWith("table") ? 16 : 40)
  );
}

/**
 * With indexes, TOAST and dead rows. `data` gains an idempotency record with each write for a day,
 * so it is measured per row.
 */
const TABLE_SIZES = `
  SELECT 'table ' || relname || ', MiB', pg_total_relation_size(relid) / 1048576
    FROM pg_stat_user_tables WHERE schemaname = 'epoxy' AND relname <> 'data'
  UNION ALL SELECT 'table data, bytes a row', pg_total_relation_size('epoxy.data') / count(*) FROM epoxy.data`;

type Sizes = Readonly<Record<string, number>>;

/** Samples until it is stopped, and then judges the samples. */
export function watchGrowth(run: Run): { stop(): Promise<void> } {
  const samples: Sizes[] = [];
  let taking: Promise<unknown> = Promise.resolve();
  const latency = watchCommits(run.cluster);
  const timer = setInterval(() => {
    taking = Promise.all([sizesOf(run.cluster), latency()]).then(([sizes, ms]) =>
      samples.push({ ...sizes, ...ms }),
    );
  }, everyMs);
  return {
    async stop() {
      clearInterval(timer);
      await taking;
      const full = { "table changes, MiB": 0.9 * mib(fixedLimits.changesBytesKept) };
      if (samples.length >= 4)
        judgeGrowth(run, samples, {
          [commitLatency]: 1,
          ...(run.cluster.stores.kindOf(1) === "redis" ? {} : full),
        });
    },
  };
}

/**
 * Reports the median of each quarter after the first, and a violation if the last clearly exceeds
 * the second.
 * @param floors what a figure must have reached in the second quarter. Otherwise its level shows
 *   nothing
 */
export function judgeGrowth(
  run: Pick<Run, "most" | "violation">,
  samples: readonly Sizes[],
  floors: Sizes,
): void {
  for (const name of new Set([floors, ...samples].flatMap(Object.keys))) {
    const [before, , after] = ["second", "third", "last"].map((quarter, i) => {
      const some = samples.slice(((i + 1) * samples.length) / 4, ((i + 2) * samples.length) / 4);
      const sizes = some.flatMap((each) => each[name] ?? []).sort((a, b) => a - b);
      const level = sizes.length === 0 ? undefined : quantile(sizes, 0.5);
      if (level !== undefined) run.most(`${name}, ${quarter} quarter`, level);
      return level;
    });
    if (before === undefined || after === undefined)
      run.violation(`${name} has no samples in the second or the last quarter`);
    else if (before < (floors[name] ?? 0))
      run.violation(`${name} reached only ${before} of ${floors[name]}`);
    else if (after > growthMax * before + slackOf(name))
      run.violation(`${name} grew from ${before} to ${after}`);
  }
}

/**
 * @returns a function for the mean latency of the commits since its last call, if there were any.
 *   The first datacenter never restarts
 */
function watchCommits(cluster: TortureCluster): () => Promise<Sizes> {
  let last = { sum: 0, count: 0 };
  return async () => {
    const samples = [
      ...(await countersAt(cluster.api(1), "epoxy_commit_seconds_(?:sum|count)").catch(() => [])),
    ];
    const total = (part: string) =>
      samples.reduce(
        (sum, [name, value]) => sum + (name.includes(`_seconds_${part}`) ? value : 0),
        0,
      );
    const before = last;
    const now = { sum: total("sum"), count: total("count") };
    if (now.count <= before.count) return {};
    last = now;
    return {
      [commitLatency]: Math.round((1_000 * (now.sum - before.sum)) / (now.count - before.count)),
    };
  };
}

/** Of the largest one of each kind. */
async function sizesOf(cluster: TortureCluster): Promise<Sizes> {
  const sizes: Record<string, number> = {};
  for (const datacenter of cluster.datacenters) {
    const most = (name: string, value: number) => {
      sizes[name] = Math.max(sizes[name] ?? 0, value);
    };
    for (const part of parts) {
      most(`memory of a ${part}, MiB`, rssMiB(cluster.pid(datacenter, part)));
      most(`descriptors of a ${part}`, descriptors(cluster.pid(datacenter, part)));
    }
    const database = cluster.stores.databaseOf(datacenter);
    if (database !== null) {
      // Nothing while it is down.
      for (const [name, size] of await sql(database.url, TABLE_SIZES).catch(() => []))
        most(String(name), Number(size));
      continue;
    }
    const { storePort, folder } = cluster.place(datacenter);
    const { usedMiB, instances } = await held(storePort);
    most("data of a Redis, MiB", usedMiB);
    most(instancesKept, instances);
    most("log of a Redis, MiB", mib(bytesIn(join(folder, "redis", "appendonlydir"))));
  }
  return sizes;
}

/**
 * The memory that a Redis uses, and its numbers of instance and index records. 0 while it is down
 * or paused.
 */
async function held(
  port: number,
): Promise<{ readonly usedMiB: number; readonly instances: number }> {
  const redis = new Redis(port, "127.0.0.1", {
    lazyConnect: true,
    retryStrategy: null,
    connectTimeout: 1_000,
    commandTimeout: 1_000,
  });
  redis.on("error", () => undefined);
  try {
    await redis.connect();
    const usedMiB = mib(Number(/^used_memory:(\d+)/m.exec(await redis.info("memory"))?.[1] ?? 0));
    let instances = 0;
    for await (const names of redis.scanStream({ count: 5_000 }))
      instances += names.filter((name: string) => /^[ix]:/.test(name)).length;
    return { usedMiB, instances };
  } catch {
    return { usedMiB: 0, instances: 0 };
  } finally {
    redis.disconnect();
  }
}

function bytesIn(folder: string): number {
  try {
    return readdirSync(folder).reduce((sum, name) => sum + statSync(join(folder, name)).size, 0);
  } catch {
    // A log rewrite has just deleted one of the files.
    return 0;
  }
}

function mib(bytes: number): number {
  return Math.round(bytes / 1024 / 1024);
}
