/** A real Redis for a test, with the durability settings that Epoxy requires. */

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { connect } from "node:net";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { writeRedisFiles } from "../../cli/dev/redis-files.ts";
import { findRedis } from "../../scripts/tools.mjs";
import { dataRoot } from "./data-root.ts";
import { deleteAtExit, killAtExit } from "./leftovers.ts";
import { freePort } from "./ports.ts";
import { hangTimeoutMs } from "./wait.ts";

const startAttempts = 3;

/** A log rewrite process briefly outlives its Redis. */
const leftovers = { recursive: true, force: true, maxRetries: 20, retryDelay: 50 };

export type TestRedis = {
  readonly url: string;
  readonly port: number;
  /** Where its files are; they outlive kill() and restart(). */
  readonly folder: string;
  pid(): number;
  /** SIGKILL; resolves when it is gone. */
  kill(): Promise<void>;
  /** The same files on the same port, after kill(), with more arguments where there are any. */
  restart(more?: readonly string[]): Promise<void>;
  /** Ends it and removes its files. */
  stop(): Promise<void>;
};

export type StartRedisOptions = {
  /** More lines of configuration, as arguments: `["--maxmemory", "50mb"]`. */
  readonly args?: readonly string[];
  /** Replaces the default test configuration. */
  readonly configuration?: (folder: string) => string;
};

/**
 * Installs the files of deploy/redis as an operator does: the default user cannot log in.
 * @returns the path of the configuration
 */
export function deployed(folder: string, { data = folder, port = 6379 } = {}): string {
  return writeRedisFiles({ folder, data, port, allowsAnonymous: false });
}

/**
 * A Redis as `epoxy dev` runs it. Epoxy connects with `asEpoxyUser(redis.url)`, and the test itself
 * with `redis.url`.
 */
export function startShippedRedis(args: readonly string[] = []): Promise<TestRedis> {
  return startRedis({
    args,
    configuration: (folder) =>
      writeRedisFiles({ folder, data: folder, port: 6379, allowsAnonymous: true }),
  });
}

/**
 * Starts redis-server on a free port of the loopback.
 * @throws Error where it is not installed or does not come up
 */
export async function startRedis({
  args: more = [],
  configuration,
}: StartRedisOptions = {}): Promise<TestRedis> {
  const folder = await mkdtemp(join(dataRoot, "epoxy-redis-"));
  deleteAtExit(folder);
  const args =
    configuration === undefined ? [...durable(folder), ...more] : [configuration(folder), ...more];
  let lastError: unknown = null;
  for (let i = 0; i < startAttempts; i++) {
    const port = await freePort();
    try {
      return handleFor({ process: await launch({ port, folder, args }), port, folder, args });
    } catch (error) {
      lastError = error;
    }
  }
  await rm(folder, leftovers);
  throw lastError;
}

/**
 * Makes AOF rewrites of the Redis with this data folder fail at their start: a folder takes the
 * name of the new manifest.
 */
export function blockAofRewrites(folder: string): void {
  mkdirSync(join(folder, "appendonlydir", "temp-appendonly.aof.manifest"));
}

type Running = {
  process: ChildProcess;
  readonly port: number;
  readonly folder: string;
  readonly args: readonly string[];
};

function handleFor(running: Running): TestRedis {
  const { port, folder, args } = running;
  const kill = () => end(running.process);
  return {
    url: `redis://127.0.0.1:${port}`,
    port,
    folder,
    pid: () => running.process.pid as number,
    kill,
    async restart(more = []) {
      running.process = await launch({ port, folder, args: [...args, ...more] });
    },
    async stop() {
      await kill();
      await rm(folder, leftovers);
    },
  };
}

function durable(folder: string): string[] {
  const settings = {
    bind: "127.0.0.1",
    dir: folder,
    save: "",
    appendonly: "yes",
    appendfsync: "always",
    "maxmemory-policy": "noeviction",
  };
  return Object.entries(settings).flatMap(([name, value]) => [`--${name}`, value]);
}

async function launch({ port, args }: Omit<Running, "process">): Promise<ChildProcess> {
  const program = findRedis();
  if (program === null) throw new Error("redis-server is missing: npm run setup");
  const child = spawn(program, [...args, "--port", `${port}`], {
    env: { ...process.env, LC_ALL: "C" },
    stdio: ["ignore", "pipe", "pipe"],
  });
  let log = "";
  const collect = (chunk: Buffer) => {
    log = `${log}${chunk}`.slice(-4000);
  };
  child.stdout.on("data", collect);
  child.stderr.on("data", collect);
  killAtExit(child);
  const deadlineMs = performance.now() + hangTimeoutMs;
  while (!(await respondsToPing(port))) {
    if (child.exitCode !== null || performance.now() > deadlineMs) {
      await end(child);
      throw new Error(`redis-server on port ${port} did not come up:\n${log}`);
    }
    await sleep(20);
  }
  // Another program's Redis on this port would have responded too.
  if (child.exitCode !== null) throw new Error(`redis-server on port ${port} ended:\n${log}`);
  return child;
}

function respondsToPing(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ port, host: "127.0.0.1" });
    const finish = (responded: boolean) => {
      socket.destroy();
      resolve(responded);
    };
    socket.setTimeout(1000, () => finish(false));
    socket.once("error", () => finish(false));
    socket.once("connect", () => socket.write("PING\r\n"));
    socket.once("data", (data) =>
      finish(data.toString().startsWith("+PONG") || data.toString().startsWith("-NOAUTH")),
    );
    socket.once("close", () => finish(false));
  });
}

async function end(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const gone = once(child, "exit");
  child.kill("SIGKILL");
  await gone;
}
