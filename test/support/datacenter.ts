/**
 * One datacenter of real processes, outside `epoxy dev`. It waits as `joining` until it is added to
 * a cluster or forms one.
 */
import type { TestContext } from "node:test";
import { asEpoxyUser } from "../../cli/dev/redis-files.ts";
import { type Api, apiAt } from "./api.ts";
import type { TestCluster } from "./cluster.ts";
import { type EpoxyProcess, spawnEpoxy } from "./epoxy-process.ts";
import { freePorts } from "./ports.ts";
import { startShippedRedis, type TestRedis } from "./redis.ts";
import { eventually, hangTimeoutMs } from "./wait.ts";

export type TestNodes = {
  readonly name: string;
  readonly api: Api;
  readonly peerUrl: string;
  readonly apiUrl: string;
  /** What its processes have printed, in order of arrival. */
  log(): string;
  /** To its server and its worker, or to one of them. */
  signal(name: NodeJS.Signals, part?: "server" | "worker"): void;
  /** Kills both processes, calls `whileStopped`, and starts them again at the same addresses. */
  restart(whileStopped: () => Promise<unknown>): Promise<void>;
  end(): Promise<void>;
};
export type TestDatacenter = TestNodes & { readonly redis: TestRedis };

const listenArgs = (apiPort: number, peerPort: number): string[] => [
  "--api-listen",
  `127.0.0.1:${apiPort}`,
  "--peer-listen",
  `127.0.0.1:${peerPort}`,
];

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
    "--temporal-namespace",
    namespace,
  ];
  let running: Record<"server" | "worker", EpoxyProcess>;
  let log = "";
  const end = async () => {
    for (const each of Object.values(running)) await each.stop("SIGKILL");
  };
  const api = apiAt(apiUrl);
  const start = async () => {
    const server = spawnEpoxy([
      "server",
      ...listenArgs(apiPort, peerPort),
      ...serverArgs,
      ...shared,
    ]);
    const worker = spawnEpoxy(["worker", ...shared]);
    running = { server, worker };
    const logStart = log.length;
    for (const { child } of [server, worker])
      for (const stream of [child.stdout, child.stderr])
        stream?.on("data", (text) => (log += text));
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
          /waiting until the coordinator adds|the worker runs/.test(log.slice(logStart)) ||
          worker.child.exitCode !== null,
      );
    } catch (error) {
      await end();
      throw new Error(`${name} does not start:\n${log}`, { cause: error });
    }
  };
  await start();
  const signal = (name: NodeJS.Signals, part?: "server" | "worker") => {
    for (const { child } of part === undefined ? Object.values(running) : [running[part]])
      child.kill(name);
  };
  return {
    name,
    api,
    peerUrl,
    apiUrl,
    log: () => log,
    signal,
    restart: (whileStopped) => end().then(whileStopped).then(start),
    end,
  };
}

/** A datacenter as the guides run it: `epoxy start` on the shipped configuration of Redis. */
export async function datacenterAt(t: TestContext, name: string, port: number, temporal: string) {
  let redis = await startShippedRedis();
  let running: EpoxyProcess | null = null;
  const store = () => asEpoxyUser(redis.url);
  const stop = async () => running?.stop("SIGTERM");
  t.after(() => stop().then(() => redis.stop()));
  return {
    api: apiAt(`http://127.0.0.1:${port}`),
    listed: `${name}=http://127.0.0.1:${port + 1}`,
    store,
    adminUrl: () => redis.url,
    folder: () => redis.folder,
    start() {
      const args = ["--name", name, "--store", store(), "--temporal", temporal];
      running = spawnEpoxy(["start", ...args, ...listenArgs(port, port + 1)]);
    },
    stop,
    async loseDisk() {
      await stop();
      await redis.stop();
      redis = await startShippedRedis();
    },
  };
}

/**
 * Spawns a server without a worker, until the test ends. Nothing listens at its Temporal address.
 */
export async function spawnLoneServer(
  t: TestContext,
  flags: readonly string[],
  env?: NodeJS.ProcessEnv,
): Promise<EpoxyProcess & { readonly api: Api }> {
  const [apiPort = 0, peerPort = 0, temporalPort = 0] = await freePorts(3);
  const addresses = [...listenArgs(apiPort, peerPort), "--temporal", `127.0.0.1:${temporalPort}`];
  const server = spawnEpoxy(["server", ...addresses, ...flags], { env });
  t.after(() => server.stop("SIGKILL"));
  return { ...server, api: apiAt(`http://127.0.0.1:${apiPort}`) };
}
