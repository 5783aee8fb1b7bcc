/**
 * Runs `epoxy dev` as a child process for benchmarks, with fresh data and its own ports, and
 * removes it afterwards.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { StoreKind } from "../dev/stores.ts";
import { createWatchdog } from "../dev/watchdog.ts";
import { CommandError, exit } from "../exit.ts";
import { launcher } from "../package-root.ts";
import { cpuSecondsOf, rssMiBOf } from "./process-usage.ts";

type Pids = {
  readonly server: readonly number[];
  readonly worker: readonly number[];
  readonly store: number;
};
export type BenchCluster = {
  /** The process id of `epoxy dev`, the ancestor of all others. */
  readonly pid: number;
  readonly apis: readonly string[];
  readonly store: StoreKind;
  /** The URL of each datacenter's database. */
  readonly storeUrls: readonly string[];
  /** The process ids of the servers, workers and databases as they were started. */
  readonly servers: readonly number[];
  readonly workers: readonly number[];
  readonly databases: readonly number[];
  /**
   * The CPU seconds that all servers and databases have used so far; null if the system does not
   * report them.
   */
  cpuSeconds(): number | null;
  /** The bytes that the servers have exchanged so far, in messages and replies. */
  peerBytes(): Promise<number>;
  /** The resident memory of each server; 0 if the system does not report it. */
  rssMiB(): readonly number[];
  /** `keepData` keeps the logs, for diagnosing a failure. */
  stop(options?: { readonly keepData: boolean }): Promise<void>;
};

/**
 * The cluster is stopped whenever this process ends, for whatever reason.
 *
 * @param wan one region per datacenter, as `epoxy dev --wan` takes them; null for none
 * @param program the `epoxy` script of the build to run
 */
export async function startBenchCluster(
  datacenters: number,
  port: number,
  wan: string | null = null,
  store: StoreKind = "redis",
  program: string = launcher,
): Promise<BenchCluster> {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-bench-"));
  const args = [
    "dev",
    "--json",
    "--datacenters",
    String(datacenters),
    "--port",
    String(port),
    "--data",
    folder,
    "--store",
    store,
  ];
  if (wan !== null) args.push("--wan", wan);
  const child = spawn(process.execPath, [program, ...args], {
    stdio: ["ignore", "pipe", "inherit"],
  });
  const ended = new Promise<void>((resolve) => child.once("exit", () => resolve()));
  const watchdog = createWatchdog();
  if (child.pid !== undefined) watchdog.add(child.pid);
  async function stop({ keepData } = { keepData: false }): Promise<void> {
    child.kill("SIGTERM");
    await ended;
    watchdog.end();
    if (!keepData) rmSync(folder, { recursive: true, force: true });
  }
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const)
    process.on(signal, () => void stop().then(() => process.exit(1)));

  const first = await firstLine(child).catch(async (error) => {
    // If the cluster got far enough to write its state, its error points to the logs, so they are
    // kept.
    await stop({ keepData: existsSync(join(folder, "dev.json")) });
    throw error;
  });
  const { datacenters: all } = JSON.parse(first) as {
    datacenters: readonly { api: string; store: string; pids: Pids }[];
  };
  const servers = all.flatMap((each) => each.pids.server);
  const databases = all.map((each) => each.pids.store);
  return {
    pid: child.pid as number,
    apis: all.map((each) => each.api),
    store,
    storeUrls: all.map((each) => each.store),
    servers,
    workers: all.flatMap((each) => each.pids.worker),
    databases,
    cpuSeconds: () =>
      store === "redis"
        ? cpuSecondsOf([...servers, ...databases], [])
        : cpuSecondsOf(servers, databases),
    async peerBytes() {
      const each = await Promise.all(
        all.map(async ({ api }) => peerBytesIn(await (await fetch(`${api}/metrics`)).text())),
      );
      return each.reduce((sum, bytes) => sum + bytes, 0);
    },
    rssMiB: () => servers.map(rssMiBOf),
    stop,
  };
}

function firstLine(child: ChildProcess): Promise<string> {
  return new Promise((resolve, reject) => {
    if (child.stdout === null) throw new TypeError("its output must be a pipe");
    createInterface({ input: child.stdout }).once("line", resolve);
    // The child has printed the reason.
    child.once("exit", (code) =>
      reject(
        new CommandError(
          "the cluster to measure did not start",
          code === exit.usage ? exit.usage : exit.error,
        ),
      ),
    );
  });
}

/**
 * Sums the peer traffic in the text of /metrics. A message and its reply are both counted by the
 * message's sender.
 */
function peerBytesIn(metrics: string): number {
  return [...metrics.matchAll(/^epoxy_peer_bytes_total\{.*\} (\S+)$/gm)].reduce(
    (sum, [, value]) => sum + Number(value),
    0,
  );
}
