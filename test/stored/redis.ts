import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import { openRedisStore } from "../../store/redis/store.ts";
import { silentLog } from "../server/fake-replica.ts";
import { startRedis } from "../support/redis.ts";
import type { Database } from "./datacenters.ts";

/** A dump is one append-only file of commands, which every Redis reads. */
export async function startDatabase(): Promise<Database> {
  const redis = await startRedis({ args: ["--aof-use-rdb-preamble", "no"] });
  const { url } = redis;
  const files = join(redis.folder, "appendonlydir");
  return {
    url,
    open: () => openRedisStore({ url, processId: "test", log: silentLog }),
    async dump() {
      const client = new Redis(url);
      await client.bgrewriteaof();
      // Polls by itself, because make.ts runs this file in older checkouts, which lack
      // support/wait.ts.
      while (
        !/aof_rewrite_in_progress:0[\s\S]*aof_rewrite_scheduled:0/.test(
          await client.info("persistence"),
        )
      )
        await sleep(20);
      client.disconnect();
      return readFileSync(
        join(files, readdirSync(files).find((name) => name.includes(".base.")) as string),
      );
    },
    async load(dump) {
      await redis.kill();
      rmSync(files, { recursive: true });
      // Redis takes a file of this name over when it has no other data.
      writeFileSync(join(redis.folder, "appendonly.aof"), dump);
      await redis.restart();
    },
    stop: redis.stop,
  };
}
