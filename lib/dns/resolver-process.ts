/**
 * A child process that runs `dns.lookup` on a large thread pool. The pool of a running process
 * cannot be enlarged.
 */
import { spawn } from "node:child_process";
import dns, { type LookupOptions } from "node:dns";
import type { LookupFunction } from "node:net";
import { basename } from "node:path";

/** A lookup that takes longer is slow. */
export const SLOW_MS = 500;
/** libuv uses half of them for lookups. */
const THREADS = 64;
/** The process ends after this long without a slow lookup. */
const IDLE_MS = 60_000;
const RESTART_BACKOFF_MS = 10_000;

/**
 * It is text, because a user's bundle has no file to run. A normal exit would wait for the lookups
 * in flight.
 */
const PROGRAM = `
process.title = "epoxy-resolver";
process.on("disconnect", () => process.kill(process.pid, "SIGKILL"));
process.on("message", ({ id, host, options }) =>
  require("node:dns").lookup(host, options, (error, address, family) =>
    process.send({ id, error: error && { ...error, message: error.message }, address, family }, () => {}),
  ),
);`;

/** The arguments of the callback of `dns.lookup`. */
export type Result = Parameters<Parameters<LookupFunction>[2]>;
type Response = {
  readonly id: number;
  readonly error: Error | null;
  readonly address: Result[1];
  readonly family: Result[2];
};
type Resolver = (host: string, options: LookupOptions) => Promise<Result | null>;

let running: Resolver | null = null;
let restartAtMs = 0;

export function isResolverRunning(): boolean {
  return running !== null;
}

export function canUseResolver(): boolean {
  // In Electron or a single executable application, `execPath` would start the application again.
  const isNode = /^node(js)?[-\d]*(\.exe)?$/i.test(basename(process.execPath));
  // An application that has replaced `dns.lookup` may resolve names that another process cannot.
  const isBuiltIn = String(dns.lookup).includes("GetAddrInfoReqWrap");
  return isNode && isBuiltIn && performance.now() >= restartAtMs;
}

/** Starts the process if necessary. Null if it cannot be started, or ends before it responds. */
export async function lookupInResolver(
  host: string,
  options: LookupOptions,
): Promise<Result | null> {
  if (!canUseResolver()) return null;
  try {
    running ??= start();
  } catch {
    restartAtMs = performance.now() + RESTART_BACKOFF_MS;
    return null;
  }
  return running(host, { order: dns.getDefaultResultOrder(), ...options });
}

/** @throws Error if child processes are not permitted */
function start(): Resolver {
  // NODE_OPTIONS may preload the application's modules, or open its debugging port.
  const env = { ...process.env, NODE_OPTIONS: "", UV_THREADPOOL_SIZE: `${THREADS}` };
  const child = spawn(process.execPath, ["--eval", PROGRAM], {
    env,
    stdio: ["ignore", "ignore", "ignore", "ipc"],
    windowsHide: true,
  });
  const inFlight = new Map<number, (result: Result | null) => void>();
  let lastId = 0;
  const idle = setInterval(() => {
    if (inFlight.size === 0) stop();
  }, IDLE_MS).unref();
  const stop = () => {
    running = null;
    clearInterval(idle);
    for (const settle of inFlight.values()) settle(null);
    if (child.connected) child.disconnect();
  };
  const fail = () => {
    if (running !== resolver) return;
    restartAtMs = performance.now() + RESTART_BACKOFF_MS;
    stop();
  };
  const resolver: Resolver = (host, options) =>
    new Promise((resolve) => {
      const id = ++lastId;
      const startMs = performance.now();
      inFlight.set(id, (result) => {
        inFlight.delete(id);
        if (inFlight.size === 0) child.channel?.unref();
        if (result !== null && performance.now() - startMs > SLOW_MS) idle.refresh();
        resolve(result);
      });
      // As with `dns.lookup`, only a lookup in flight keeps this process alive.
      child.channel?.ref();
      if (child.connected) child.send({ id, host, options });
    });
  child.on("error", fail).on("disconnect", fail);
  child.on("message", ({ id, error, address, family }: Response) => {
    inFlight.get(id)?.([error && Object.assign(new Error(error.message), error), address, family]);
  });
  child.unref();
  return resolver;
}
