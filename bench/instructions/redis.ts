/**
 * One Redis with the shipped configuration, which holds the three datacenters in three databases.
 */
import { spawn } from "node:child_process";
import { existsSync, mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import { writeRedisFiles } from "../../cli/dev/redis-files.ts";
import { CommandError } from "../../cli/exit.ts";
import { findRedis } from "../../scripts/tools.mjs";
import type { Scope } from "../paired/run.ts";
import type { Counter } from "./cachegrind.ts";

export type CountedRedis = {
  /** Its Unix socket. */
  readonly path: string;
  /** The instructions so far. */
  count(): Promise<number>;
};

const POLL_MS = 20;
/** A sync is the kernel's work, which is not counted. */
const overrides = [
  "--hz",
  "1",
  "--dynamic-hz",
  "no",
  "--enable-debug-command",
  "yes",
  "--appendfsync",
  "no",
  "--auto-aof-rewrite-percentage",
  "0",
];

export async function startRedis(
  scope: Scope,
  folder: string,
  counter: Counter,
): Promise<CountedRedis> {
  const program = findRedis();
  if (program === null) throw new CommandError("Redis was not found: run npm run setup");
  const data = join(folder, "data");
  const path = join(folder, "redis.sock");
  mkdirSync(data);
  const config = writeRedisFiles({ folder, data, port: 0, allowsAnonymous: true });
  const [command = "", ...args] = counter.command([
    program,
    config,
    "--unixsocket",
    path,
    ...overrides,
  ]);
  const child = spawn(command, args, { stdio: "ignore" });
  scope.defer(() => child.kill("SIGKILL"));
  while (!existsSync(path)) {
    if (child.exitCode !== null)
      throw new CommandError(`${program} ended with exit code ${child.exitCode} as it started`);
    await sleep(POLL_MS);
  }
  // The socket's file exists a moment before Redis listens on it. ioredis retries until then.
  const operator = new Redis({ path }).on("error", () => undefined);
  scope.defer(() => operator.disconnect());
  // The periodic jobs of Redis run by the real clock, so their share would depend on the machine's
  // speed.
  const pauseCron = (isPaused: boolean): Promise<unknown> =>
    operator.call("DEBUG", "PAUSE-CRON", Number(isPaused));
  await pauseCron(true);
  // BGSAVE forks, and without a data directory the fork ends at once. The open AOF is not affected.
  rmSync(data, { recursive: true });
  return {
    path,
    async count() {
      await operator.bgsave();
      // One of these jobs notices the end of the fork.
      await pauseCron(false);
      do await sleep(1_100);
      while ((await operator.info("persistence")).includes("rdb_bgsave_in_progress:1"));
      await pauseCron(true);
      return counter.takeCount();
    },
  };
}
