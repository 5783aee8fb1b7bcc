/**
 * A local cluster that is paused unless it is measured, because even an idle cluster takes CPU time
 * from the others.
 */
import { randomBytes } from "node:crypto";
import { type LocalCluster, startCluster } from "../../cli/dev/cluster.ts";
import { apiUrl, type DatacenterPlace, storeUrl } from "../../cli/dev/layout.ts";
import type { StoreKind } from "../../cli/dev/stores.ts";
import { inspectPostgres } from "../../store/postgres/inspect.ts";
import { inspectRedis } from "../../store/redis/inspect.ts";
import { untilReady } from "../paired/ready.ts";
import type { Scope } from "../paired/run.ts";

/** A local database for each datacenter, or one external database for all. */
export type StoreChoice = StoreKind | { readonly url: string };
export type PausedCluster = {
  readonly apis: readonly string[];
  /** The name and version of its database. */
  readonly database: string;
  whileResumed<T>(act: () => Promise<T>): Promise<T>;
};

type Size = { readonly datacenters: number; readonly port: number };

const dropTimeoutMs = 120_000;

export async function startPausedCluster(
  scope: Scope,
  store: StoreChoice,
  { datacenters, port }: Size,
): Promise<PausedCluster> {
  const external =
    typeof store === "string" ? null : await schemasIn(scope, store.url, datacenters);
  const stores = typeof store === "string" ? { stores: [store] } : {};
  const cluster = await scope.acquire(
    startCluster({
      datacenters,
      port,
      restart: false,
      signal: scope.signal,
      ...stores,
      ...(external && { externalStore: external }),
    }),
    (started) => {
      signalAll(started, "SIGCONT");
      return started.stop();
    },
  );
  if (external !== null) await Promise.all(cluster.datacenters().map((each) => each.stopStore()));
  const places = cluster.layout.datacenters;
  const apis = places.map((place) => apiUrl(place));
  const url = (external ?? storeUrl)(places[0] as DatacenterPlace);
  const database = await describeDatabase(store, url);
  const pause = () => {
    // After Ctrl-C the cluster is shutting down, which a paused process cannot do.
    if (!scope.signal.aborted) signalAll(cluster, "SIGSTOP");
  };
  pause();
  return {
    apis,
    database,
    async whileResumed(act) {
      signalAll(cluster, "SIGCONT");
      await untilReady(apis, scope.signal);
      const result = await act();
      pause();
      return result;
    },
  };
}

/**
 * Includes the local databases, so that a checkpoint or a log rewrite does not run during another
 * cluster's turn.
 */
export function signalAll(cluster: LocalCluster, signal: "SIGSTOP" | "SIGCONT"): void {
  for (const { store, servers, workers } of cluster.datacenters().map((each) => each.parts()))
    for (const each of [...servers, ...workers, store]) each.signal(signal);
  cluster.temporal.signal(signal);
}

/**
 * @returns the URL of each datacenter, with a new schema that is dropped at the end.
 * @throws Error if the database is unreachable
 */
async function schemasIn(
  scope: Scope,
  url: string,
  datacenters: number,
): Promise<(place: DatacenterPlace) => string> {
  const database = inspectPostgres(url, dropTimeoutMs);
  await database.query("SELECT 1").catch((error: Error) => {
    throw new Error(
      `the database at ${new URL(url).host} cannot be used (${error.message}): check its URL`,
    );
  });
  const prefix = `epoxy_bench_${randomBytes(6).toString("hex")}`;
  for (let number = 1; number <= datacenters; number++)
    scope.defer(() => database.query(`DROP SCHEMA IF EXISTS ${prefix}_${number} CASCADE`));
  return ({ number }) => {
    const own = new URL(url);
    own.searchParams.set("schema", `${prefix}_${number}`);
    return own.href;
  };
}

/** Its name and version. */
export function describeDatabase(store: StoreChoice, url: string): Promise<string> {
  return store === "redis" ? describeRedis(url) : describePostgres(url);
}

async function describeRedis(url: string): Promise<string> {
  const info = `${await inspectRedis(url).call("INFO", "server")}`;
  const valkey = /^valkey_version:(\S+)/m.exec(info)?.[1];
  return valkey === undefined
    ? `Redis ${/^redis_version:(\S+)/m.exec(info)?.[1]}`
    : `Valkey ${valkey}`;
}

async function describePostgres(url: string): Promise<string> {
  const database = inspectPostgres(url);
  const first = async (text: string) => (await database.query(text))[0]?.[0];
  const version = `PostgreSQL ${await first("SHOW server_version")}`;
  const citus = await first("SELECT extversion FROM pg_extension WHERE extname = 'citus'");
  if (citus === undefined) return version;
  const dataNodes = await first(
    "SELECT count(*) FROM pg_dist_node WHERE shouldhaveshards AND noderole = 'primary'",
  );
  return `${version} with Citus ${citus} and ${dataNodes} data nodes, shared by all datacenters`;
}
