import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Redis } from "ioredis";
import { openRedisStore } from "../../proposals/store/redis/store.ts";
import { silentLog } from "../server/fake-replica.ts";
import { startRedis } from "../support/redis.ts";
import { until } from "../support/wait.ts";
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
      await until("it is written", async () =>
        /aof_rewrite_in_progress:0[\s\S]*aof_rewrite_scheduled:0/.test(await client.info("persistence")),
      );
      client.disconnect();
      return readFileSync(join(files, readdirSync(files).find((name) => name.includes(".base.")) as string));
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
