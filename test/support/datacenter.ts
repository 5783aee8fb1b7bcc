/**
 * One more datacenter beside a test cluster: its own store, one server, one worker. It waits as
 * `joining` until somebody adds it.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { asEpoxyUser } from "../../cli/dev/redis-files.ts";
import { type Api, apiAt } from "./api.ts";
import { launcher, type TestCluster } from "./cluster.ts";
import { freePorts } from "./ports.ts";
import { startShippedRedis, type TestRedis } from "./redis.ts";
import { eventually, hangTimeoutMs } from "./wait.ts";

export type TestNodes = {
  readonly name: string;
  readonly api: Api;
  readonly peerUrl: string;
  readonly apiUrl: string;
  /** What its processes have printed. */
  log(): string;
  /** To its server and its worker, or to one of them. */
  signal(name: NodeJS.Signals, part?: "server" | "worker"): void;
  /** Kills both processes, calls `whileStopped`, and starts them again at the same addresses. */
  restart(whileStopped: () => Promise<unknown>): Promise<void>;
  end(): Promise<void>;
};
export type TestDatacenter = TestNodes & { readonly redis: TestRedis };

/**
 * A datacenter on Redis, which `end` stops too. `redis`: one that is there already; `serverArgs`:
 * of its server besides.
 */
export async function startDatacenter(
  cluster: TestCluster,
  name: string,
  given: { readonly redis?: TestRedis; readonly serverArgs?: readonly string[] } = {},
): Promise<TestDatacenter> {
  const redis = given.redis ?? (await startShippedRedis());
  try {
    const nodes = await startNodes(
      cluster,
      name,
      ["--redis", asEpoxyUser(redis.url)],
      given.serverArgs,
    );
    return { ...nodes, redis, end: () => nodes.end().then(() => redis.stop()) };
  } catch (error) {
    await redis.stop();
    throw error;
  }
}

/**
 * Starts a server and a worker on the store that `storeArgs` name. Resolves when the server
 * responds and the worker has started.
 */
export async function startNodes(
  cluster: TestCluster,
  name: string,
  storeArgs: readonly string[],
  serverArgs: readonly string[] = [],
): Promise<TestNodes> {
  const [apiPort = 0, peerPort = 0] = await freePorts(2);
  const apiUrl = `http://127.0.0.1:${apiPort}`;
  const peerUrl = `http://127.0.0.1:${peerPort}`;
  const { address, namespace } = cluster.view.temporal;
  const shared = [
    "--name",
    name,
    "--api-url",
    apiUrl,
    "--peer-url",
    peerUrl,
    ...storeArgs,
    "--temporal",
    address,
  ];
  let said = "";
  const run = (...args: string[]): ChildProcess => {
    const child = spawn(
      process.execPath,
      [launcher, ...args, ...shared, "--temporal-namespace", namespace],
      {
        stdio: ["ignore", "pipe", "pipe"],
      },
    );
    for (const stream of [child.stdout, child.stderr])
      stream?.on("data", (chunk: Buffer) => (said += chunk));
    const endWithUs = () => void child.kill("SIGKILL");
    process.once("exit", endWithUs);
    child.once("exit", () => process.off("exit", endWithUs));
    return child;
  };
  let children: ChildProcess[] = [];
  const end = async () => {
    for (const child of children) {
      if (child.exitCode !== null || child.signalCode !== null) continue;
      const gone = once(child, "exit");
      child.kill("SIGKILL");
      await gone;
    }
  };
  const api = apiAt(apiUrl);
  const start = async () => {
    const logStart = said.length;
    children = [
      run(
        "server",
        "--api-listen",
        `127.0.0.1:${apiPort}`,
        "--peer-listen",
        `127.0.0.1:${peerPort}`,
        ...serverArgs,
      ),
      run("worker"),
    ];
    try {
      await eventually(
        `${name} responds`,
        hangTimeoutMs,
        async () => (await api.request("GET", "/healthz")).status === 200,
      );
      // Otherwise the worker would still load its modules while a test's writers take the CPU.
      await eventually(
        `${name}'s worker has started`,
        hangTimeoutMs,
        () =>
          /waiting until the coordinator adds|the worker runs/.test(said.slice(logStart)) ||
          children[1].exitCode !== null,
      );
    } catch (error) {
      await end();
      throw new Error(`${name} does not start:\n${said}`, { cause: error });
    }
  };
  await start();
  const signal = (name: NodeJS.Signals, part?: "server" | "worker") => {
    for (const [i, child] of children.entries())
      if (part === undefined || part === ["server", "worker"][i]) child.kill(name);
  };
  return {
    name,
    api,
    peerUrl,
    apiUrl,
    log: () => said,
    signal,
    restart: (whileStopped) => end().then(whileStopped).then(start),
    end,
  };
}
