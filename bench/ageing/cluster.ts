/**
 * A local cluster with the benchmark's live keys, and the CPU time of its servers, workers,
 * gateways and databases.
 */
import { cpuSecondsOf } from "../../cli/bench/process-usage.ts";
import { type LocalCluster, startCluster } from "../../cli/dev/cluster.ts";
import { clientOf } from "../../cli/dev/join.ts";
import { apiUrl, consulUrl, type DatacenterPlace, storeUrl } from "../../cli/dev/layout.ts";
import type { StoreKind } from "../../cli/dev/stores.ts";
import type { Died } from "../../cli/dev/supervised.ts";
import { CommandError } from "../../cli/exit.ts";
import type { Client } from "../../epoxy-client/src/client.ts";
import { inspectPostgres } from "../../proposals/store/postgres/inspect.ts";
import { connect, repeat, type Send } from "../consul/cluster.ts";
import { untilReady } from "../paired/ready.ts";
import type { Scope } from "../paired/run.ts";
import { writeKeys } from "../write-keys.ts";

export type Settings = { readonly port: number; readonly sampleMs: number };
export type Measured = Settings & {
  readonly scope: Scope;
  readonly cluster: LocalCluster;
  readonly first: DatacenterPlace;
  readonly client: Client;
  readonly native: Send;
  readonly gateway: Send;
};

/** Both are in the folder `jobs/`, where the deleted keys sort first. */
export const DELETED_PREFIX = "jobs/done-";
export const LIVE_PREFIX = "jobs/open-";
export const LIVE_KEYS = 10;
/** Only guards against a hang. */
export const TIMEOUT_MS = 3_600_000;

/** The signal of the returned scope is also aborted when a process of the cluster dies. */
export async function startMeasured(
  outer: Scope,
  store: StoreKind,
  settings: Settings,
): Promise<Measured> {
  const dying = new AbortController();
  const signal = AbortSignal.any([outer.signal, dying.signal]);
  const scope: Scope = { ...outer, signal };
  const onDied = ({ name, how, tail }: Died): void =>
    dying.abort(new CommandError(`${name} ended unexpectedly (${how}):\n${tail}`));
  const starting = startCluster(
    { datacenters: 1, stores: [store], port: settings.port, consul: true, restart: false, signal },
    { onDied },
  );
  const cluster = await scope.acquire(starting, (started) => started.stop());
  const first = cluster.layout.datacenters[0] as DatacenterPlace;
  await untilReady([consulUrl(first)], scope.signal);
  const client = clientOf(first, [0], { timeoutMs: 60_000 });
  scope.defer(() => client.close());
  await writeKeys(client, LIVE_PREFIX, 0, LIVE_KEYS);
  return {
    ...settings,
    scope,
    cluster,
    first,
    client,
    native: connect(scope, apiUrl(first)),
    gateway: connect(scope, consulUrl(first)),
  };
}

/** Otherwise autovacuum would run during the measurements. */
export async function vacuum({ first }: Measured): Promise<void> {
  if (first.store === "postgres")
    await inspectPostgres(storeUrl(first), TIMEOUT_MS).query("VACUUM (ANALYZE)");
}

/** No process may end during `work`. */
export async function cpuMsOf(measured: Measured, work: () => Promise<unknown>): Promise<number> {
  const beforeMs = totalCpuMs(measured);
  await work();
  return totalCpuMs(measured) - beforeMs;
}

/** The mean of repeated calls. The first one is not counted, since it fills caches. */
export async function cpuMsPerCall(
  measured: Measured,
  call: () => Promise<unknown>,
): Promise<number> {
  await call();
  const beforeMs = totalCpuMs(measured);
  for (let calls = 0; ; ) {
    const more = 1 + Math.floor(calls / 2);
    await repeat(1, (n) => n < more, call);
    calls += more;
    const usedMs = totalCpuMs(measured) - beforeMs;
    if (usedMs >= measured.sampleMs) return usedMs / calls;
  }
}

function totalCpuMs({ cluster, first }: Measured): number {
  const all = cluster.datacenters().map((each) => each.pids());
  const nodes = all.flatMap(({ server, worker, consul }) =>
    [...server, ...worker, consul ?? []].flat(),
  );
  const databases = all.flatMap(({ store }) => store ?? []);
  const seconds =
    first.store === "redis"
      ? cpuSecondsOf([...nodes, ...databases], [])
      : cpuSecondsOf(nodes, databases);
  if (seconds === null)
    throw new CommandError(
      "the CPU time is not in /proc: a process of the cluster has ended, or this is not Linux",
    );
  return 1_000 * seconds;
}
