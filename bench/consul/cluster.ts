/**
 * A local cluster with gateways, and one HTTP client for both APIs, so that their latencies are
 * comparable.
 */
import { type Dispatcher, Pool } from "undici";
import { type ClusterOptions, startCluster } from "../../cli/dev/cluster.ts";
import type { Datacenter } from "../../cli/dev/datacenter.ts";
import { apiUrl, consulUrl } from "../../cli/dev/layout.ts";
import { untilReady } from "../paired/ready.ts";
import type { Scope } from "../paired/run.ts";

export const value = "v".repeat(256);

/** `version` is the ETag of the native API, or Consul's index. */
type Response = { readonly text: string; readonly version: string };
/** @throws Error unless the request succeeds */
export type Send = (
  method: Dispatcher.HttpMethod,
  path: string,
  body?: string,
  headers?: Record<string, string>,
) => Promise<Response>;
/** The first datacenter's native API, and its gateway with that one's URL and process id. */
export type Apis = {
  readonly native: Send;
  readonly gateway: Send;
  readonly url: string;
  readonly pid: number;
};

export async function startApis(
  scope: Scope,
  options: Pick<ClusterOptions, "datacenters" | "regions" | "port">,
): Promise<Apis> {
  const starting = startCluster({ ...options, consul: true, restart: false, signal: scope.signal });
  const cluster = await scope.acquire(starting, (started) => started.stop());
  const { place, pids } = cluster.datacenters()[0] as Datacenter;
  const url = consulUrl(place);
  await untilReady([url], scope.signal);
  const pid = pids().consul as number;
  return {
    native: connect(scope, apiUrl(place)),
    gateway: connect(scope, url),
    url,
    pid,
  };
}

/** The connections close with the scope. */
export function connect(scope: Scope, url: string): Send {
  const pool = new Pool(url, { headersTimeout: 0 });
  scope.defer(() => pool.destroy());
  return async (method, path, body, headers = {}) => {
    const response = await pool.request({ method, path, body: body ?? null, headers });
    const text = await response.body.text();
    // Consul reports a failed cas or acquire with status 200.
    if (response.statusCode >= 300 || text.trim() === "false")
      throw new Error(`${method} ${path}: ${response.statusCode} ${text}`);
    return {
      text,
      version: String(response.headers["x-consul-index"] ?? response.headers["etag"]),
    };
  };
}

/**
 * Runs a closed loop of `clients`. Calls are numbered from 0, and begin while `goesOn` holds for
 * their number.
 */
export async function repeat(
  clients: number,
  goesOn: (n: number) => boolean,
  call: (n: number) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  const loop = async (): Promise<void> => {
    while (goesOn(next)) await call(next++);
  };
  await Promise.all(Array.from({ length: clients }, loop));
}

export function forSeconds(seconds: number): () => boolean {
  const endMs = performance.now() + 1_000 * seconds;
  return () => performance.now() < endMs;
}

export async function timeMs(call: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await call();
  return performance.now() - startMs;
}
