/**
 * A local cluster of real processes for a test. It runs `epoxy dev` as a child, and addresses
 * datacenters by number.
 */

import type { ChildProcess } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { portIsTaken } from "../../cli/dev/processes.ts";
import type { ClusterView } from "../../cli/dev/view.ts";
import { type Api, apiAt, sendOnce } from "./api.ts";
import { dataRoot } from "./data-root.ts";
import { type EpoxyProcess, spawnEpoxy } from "./epoxy-process.ts";
import { deleteAtExit } from "./leftovers.ts";
import { reserve } from "./ports.ts";
import { hangTimeoutMs, scaled } from "./wait.ts";

const firstPort = 17_000;
const portStep = 200;
const portsEach = 120;
/** All ranges are below the ephemeral ports. */
const portRanges = 70;

export type TestClusterOptions = {
  readonly datacenters?: number;
  readonly servers?: number;
  readonly learners?: number;
  readonly noRestart?: boolean;
  readonly tls?: boolean;
  /** As for `epoxy dev --store`. */
  readonly store?: string;
  /** Regions to emulate, as for `epoxy dev --wan`. */
  readonly wan?: string;
  /** A folder that an earlier start used; default: a fresh one. */
  readonly data?: string;
  /** The ports of an earlier start with the same data. */
  readonly port?: number;
  readonly readyMs?: number;
  /** The `epoxy.mjs` of another build; default: this one's. */
  readonly program?: string;
  /** For `epoxy dev` and all its processes, besides this process's own. */
  readonly env?: Readonly<Record<string, string>>;
};
export type Part = "server" | "worker" | "redis";
export type Restarted = {
  readonly datacenter: number;
  readonly process: string;
  readonly pid: number;
};

export type TestCluster = {
  readonly port: number;
  readonly folder: string;
  /** The first line that `epoxy dev --json` printed, and how long it took. */
  readonly view: ClusterView;
  readonly startedMs: number;
  readonly restarted: readonly Restarted[];
  readonly devPid: number;
  /** Datacenters count from 1; so do the servers of one. */
  api(datacenter: number, server?: number): Api;
  /** The current pids, including those of restarted processes. */
  pids(datacenter: number, ...parts: Part[]): number[];
  signal(signal: NodeJS.Signals, datacenter: number, ...parts: Part[]): void;
  /** SIGSTOP of all its processes, or of those named. */
  pause(datacenter: number, ...parts: Part[]): void;
  resume(datacenter: number, ...parts: Part[]): void;
  /** SIGTERM to `epoxy dev`; resolves with its exit code and the processes that are left. */
  stop(): Promise<{ readonly code: number | null; readonly left: readonly number[] }>;
  /** kill -9 of `epoxy dev` and everything below it. */
  killEverything(): Promise<void>;
  /** For `after`: ends whatever runs and removes the data. */
  end(): Promise<void>;
  /** The last lines of a log, for the message of a failed check. */
  log(name: string, lines?: number): string;
};

/**
 * Resolves when the cluster is ready.
 * @throws Error with what `epoxy dev` said when it is not in time
 */
export async function startCluster(options: TestClusterOptions = {}): Promise<TestCluster> {
  const { datacenters = 3, servers = 1, readyMs = scaled(120_000) } = options;
  const folder = options.data ?? mkdtempSync(join(dataRoot, "epoxy-cluster-"));
  if (options.data === undefined) deleteAtExit(folder);
  const port = options.port ?? (await freeBase());
  const args = [
    "dev",
    "--json",
    "--datacenters",
    `${datacenters}`,
    "--servers",
    `${servers}`,
    "--port",
    `${port}`,
    "--data",
    folder,
  ];
  if (options.noRestart === true) args.push("--no-restart");
  if (options.tls === true) args.push("--tls");
  if (options.store !== undefined) args.push("--store", options.store);
  if (options.wan !== undefined) args.push("--wan", options.wan);
  if (options.learners !== undefined) args.push("--learners", `${options.learners}`);
  const startMs = performance.now();
  const dev = spawnEpoxy(args, { program: options.program, env: options.env });
  const { child } = dev;
  const restarted: Restarted[] = [];
  const view = await firstLine(dev, readyMs, (event) => restarted.push(event));
  return handleOf({ child, folder, port, view, restarted, startedMs: performance.now() - startMs });
}

/** Everything that `epoxy dev` writes after its first line is an event. */
function firstLine(
  { child, output }: EpoxyProcess,
  readyMs: number,
  onRestarted: (event: Restarted) => void,
): Promise<ClusterView> {
  const said = () => output.stderr.slice(-8_000);
  return new Promise((resolve, reject) => {
    const fail = (why: string) => {
      child.kill("SIGTERM");
      reject(new Error(`epoxy dev ${why}:\n${said()}`));
    };
    const timer = setTimeout(() => fail(`is not ready after ${readyMs} ms`), readyMs);
    // The program does not exist.
    child.once("error", reject);
    child.once("exit", (code) => {
      clearTimeout(timer);
      reject(new Error(`epoxy dev ended with code ${code}:\n${said()}`));
    });
    createInterface({ input: child.stdout as NodeJS.ReadableStream }).on("line", (line) => {
      clearTimeout(timer);
      const parsed = JSON.parse(line) as ClusterView & Restarted;
      if (parsed.datacenters === undefined) onRestarted(parsed);
      else resolve(parsed);
    });
  });
}

type Running = Pick<TestCluster, "folder" | "port" | "view" | "restarted" | "startedMs"> & {
  readonly child: ChildProcess;
};

function handleOf(running: Running): TestCluster {
  const { child, folder, port, view, restarted, startedMs } = running;
  const devPid = child.pid as number;
  const gone = new Promise<number | null>((resolve) => {
    if (child.exitCode !== null || child.signalCode !== null) resolve(child.exitCode);
    child.once("exit", (code) => resolve(code));
  });
  const pidsOf = (datacenter: number, part: Part): number[] => {
    const { pids } = view.datacenters[datacenter - 1] ?? { pids: null };
    if (pids === null) throw new RangeError(`there is no datacenter ${datacenter}`);
    const later = restarted
      .filter((event) => event.datacenter === datacenter && event.process === part)
      .map(({ pid }) => pid);
    return [...[pids[part] ?? []].flat(), ...later].filter(
      (pid) => isRunning(pid) && isChildOf(devPid, pid),
    );
  };
  const pids = (datacenter: number, ...parts: Part[]): number[] =>
    (parts.length === 0 ? (["server", "worker", "redis"] as const) : parts).flatMap((part) =>
      pidsOf(datacenter, part),
    );
  const signal = (name: NodeJS.Signals, datacenter: number, ...parts: Part[]) =>
    sendAll(name, pids(datacenter, ...parts));
  const family = () => [devPid, ...below(devPid)].filter(isRunning);
  const wake = () => sendAll("SIGCONT", family());

  async function stop(): Promise<{ code: number | null; left: number[] }> {
    // A paused process handles SIGTERM only after it resumes.
    wake();
    const all = family();
    child.kill("SIGTERM");
    const timeout = new AbortController();
    const code = await Promise.race([
      gone,
      sleep(hangTimeoutMs, null, { signal: timeout.signal }).catch(() => null),
    ]);
    timeout.abort();
    // The watchdog exits a moment after `epoxy dev`.
    for (let i = 0; i < 600 && all.some(isRunning); i++) await sleep(100);
    return { code, left: all.filter(isRunning) };
  }
  async function killEverything(): Promise<void> {
    const all = family();
    sendAll("SIGKILL", all);
    await gone;
    for (let i = 0; i < 100 && all.some(isRunning); i++) await sleep(50);
  }
  const api = (datacenter: number, server = 1): Api => {
    const offset = server === 1 ? 0 : 2 * server + 1;
    const place = `127.0.0.1:${port + 10 * datacenter + offset}`;
    if (view.ca === undefined) return apiAt(`http://${place}`);
    const ca = readFileSync(view.ca, "utf8");
    return apiAt(`https://${place}`, (url, method, path, options) =>
      sendOnce(url, method, path, { ...options, ca }),
    );
  };
  return {
    port,
    folder,
    view,
    startedMs,
    restarted,
    devPid,
    api,
    pids,
    signal,
    pause: (datacenter, ...parts) => signal("SIGSTOP", datacenter, ...parts),
    resume: (datacenter, ...parts) => signal("SIGCONT", datacenter, ...parts),
    stop,
    killEverything,
    async end() {
      if (isRunning(devPid)) {
        const { left } = await stop();
        sendAll("SIGKILL", left);
      }
      if (process.env["EPOXY_TEST_KEEP"] === undefined)
        rmSync(folder, { recursive: true, force: true });
      else console.log(`kept ${folder}`);
    },
    log: (name, lines = 20) =>
      readFileSync(join(folder, "logs", `${name}.log`), "utf8")
        .trimEnd()
        .split("\n")
        .slice(-lines)
        .join("\n"),
  };
}

/** Finds a free port range, which no other test process gets while this one runs. */
export async function freeBase(): Promise<number> {
  for (let i = 0; i < portRanges; i++) {
    const base = firstPort + portStep * ((process.pid + i) % portRanges);
    if (!(await reserve(base))) continue;
    const taken = await Promise.all(
      Array.from({ length: portsEach }, (_, i) => portIsTaken(base + i)),
    );
    if (!taken.includes(true)) return base;
  }
  throw new Error("no free range of ports");
}

function sendAll(signal: NodeJS.Signals, pids: readonly number[]): void {
  for (const pid of pids) {
    try {
      process.kill(pid, signal);
    } catch {
      // It is gone already.
    }
  }
}

/** A zombie process does not count as running. */
export function isRunning(pid: number): boolean {
  try {
    process.kill(pid, 0);
  } catch {
    return false;
  }
  return statOf(pid)?.state !== "Z";
}

/** Guards against pid reuse: an unrelated process must never be paused or killed. */
function isChildOf(parent: number, pid: number): boolean {
  const stat = statOf(pid);
  return stat === null || stat.parent === parent;
}

/** All descendants, where the system says who they are. */
export function below(pid: number): number[] {
  const parents = new Map<number, number>();
  for (const name of listProcesses()) {
    const stat = statOf(Number(name));
    if (stat !== null) parents.set(Number(name), stat.parent);
  }
  const found = new Set([pid]);
  for (let size = 0; size !== found.size; ) {
    size = found.size;
    for (const [child, parent] of parents) if (found.has(parent)) found.add(child);
  }
  found.delete(pid);
  return [...found];
}

function listProcesses(): string[] {
  try {
    return readdirSync("/proc").filter((name) => /^\d+$/.test(name));
  } catch {
    return [];
  }
}

function statOf(pid: number): { readonly state: string; readonly parent: number } | null {
  try {
    // The process name may contain parentheses, so parse from the last one.
    const text = readFileSync(`/proc/${pid}/stat`, "utf8");
    const [state = "", parent = "0"] = text.slice(text.lastIndexOf(")") + 2).split(" ");
    return { state, parent: Number(parent) };
  } catch {
    return null;
  }
}
