/** One datacenter as the guides run it: `epoxy start` on the shipped configuration of Redis. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import type { TestContext } from "node:test";
import { asEpoxyUser } from "../../cli/dev/redis-files.ts";
import { apiAt } from "../support/api.ts";
import { launcher } from "../support/cluster.ts";
import { startShippedRedis } from "../support/redis.ts";

export async function datacenterAt(t: TestContext, name: string, port: number, temporal: string) {
  const api = apiAt(`http://127.0.0.1:${port}`);
  let redis = await startShippedRedis();
  let stop = async () => {};
  t.after(() => stop().then(() => redis.stop()));
  return {
    api,
    listed: `${name}=http://127.0.0.1:${port + 1}`,
    store: () => asEpoxyUser(redis.url),
    adminUrl: () => redis.url,
    folder: () => redis.folder,
    start() {
      const listen = [
        "--api-listen",
        `127.0.0.1:${port}`,
        "--peer-listen",
        `127.0.0.1:${port + 1}`,
      ];
      const args = [
        "start",
        "--name",
        name,
        "--store",
        asEpoxyUser(redis.url),
        "--temporal",
        temporal,
        ...listen,
      ];
      const child = spawn(process.execPath, [launcher, ...args], { stdio: "ignore" });
      const exited = once(child, "exit");
      stop = async () => {
        child.kill("SIGTERM");
        await exited;
      };
    },
    stop: () => stop(),
    async loseDisk() {
      await stop();
      await redis.stop();
      redis = await startShippedRedis();
    },
  };
}
