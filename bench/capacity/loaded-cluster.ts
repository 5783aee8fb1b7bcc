/**
 * Starts a local cluster on PostgreSQL that has the data set. Its shared_buffers is a tenth of
 * that size.
 */
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type LocalCluster, startCluster } from "../../cli/dev/cluster.ts";
import { until } from "../../cli/dev/join.ts";
import { type DatacenterPlace, layoutOf, storeFolder, storeUrl } from "../../cli/dev/layout.ts";
import { portIsTaken, storeSpec } from "../../cli/dev/processes.ts";
import { type Died, supervise } from "../../cli/dev/supervised.ts";
import { createWatchdog } from "../../cli/dev/watchdog.ts";
import { CommandError } from "../../cli/exit.ts";
import { inspectStore } from "../../server/store/open.ts";
import { inspectPostgres } from "../../store/postgres/inspect.ts";
import { formatNumber } from "../paired/report.ts";
import type { Scope } from "../paired/run.ts";
import { restoreDataSet } from "./data-set.ts";
import { formatMegabytes, timeKeys } from "./progress.ts";

export type LoadedCluster = {
  readonly cluster: LocalCluster;
  /** The datacenter into which the keys were restored. */
  readonly first: DatacenterPlace;
  readonly keys: number;
  /** Aborted by Ctrl-C, and when a process of the cluster dies. */
  readonly signal: AbortSignal;
};
type Wanted = {
  readonly keys: number;
  readonly folder: string;
  readonly port: number;
};

/** As in deploy/postgres. A local cluster has less. */
const walSettings = { max_wal_size: "4GB" };
/** Only guards against a hang. */
const timeoutMs = 3_600_000;
/** With fewer, the connections of a datacenter can pin all buffers. */
const buffersKiBMin = 1_024;

export async function startLoadedCluster(scope: Scope, wanted: Wanted): Promise<LoadedCluster> {
  const { keys, folder, port } = wanted;
  const dying = new AbortController();
  const signal = AbortSignal.any([scope.signal, dying.signal]);
  const onDied = ({ name, how, tail }: Died) =>
    dying.abort(new CommandError(`${name} ended unexpectedly (${how}):\n${tail}`));
  // Written after the restore, so that an interrupted one starts over.
  const marker = join(folder, "restored.json");
  if (!existsSync(marker))
    writeFileSync(
      marker,
      JSON.stringify({ bytes: await restore({ ...scope, signal }, wanted, onDied) }),
    );
  const { bytes } = JSON.parse(readFileSync(marker, "utf8")) as { bytes: number };

  const postgresSettings = {
    ...walSettings,
    shared_buffers: `${Math.max(buffersKiBMin, Math.round(bytes / 10 / 1_024))}kB`,
  };
  const cluster = await scope.acquire(
    startCluster(
      {
        datacenters: 1,
        stores: ["postgres"],
        port,
        data: folder,
        postgresSettings,
        restart: false,
        signal,
      },
      { onDied },
    ),
    (started) => started.stop(),
  );
  const first = cluster.layout.datacenters[0] as DatacenterPlace;
  const settings =
    "SELECT current_setting('server_version'), pg_size_bytes(current_setting('shared_buffers'))";
  const [[version, buffers] = []] = await inspectPostgres(storeUrl(first)).query(settings);
  console.log(
    `disk: ${formatMegabytes(bytes)} after the restore, ${formatNumber(bytes / keys)} bytes a key, without WAL`,
  );
  console.log(`PostgreSQL ${version}, shared_buffers ${formatMegabytes(Number(buffers))}`);
  return { cluster, first, keys, signal };
}

/**
 * Runs only the first datacenter's store, because a restore needs one that no server has opened.
 * @returns the size of the data
 */
async function restore(
  scope: Scope,
  { keys, folder, port }: Wanted,
  onDied: (died: Died) => void,
): Promise<number> {
  const layout = layoutOf(
    { datacenters: 1, learners: 0, servers: 1, port, stores: ["postgres"] },
    folder,
  );
  const place = layout.datacenters[0] as DatacenterPlace;
  if (await portIsTaken(place.storePort))
    throw new CommandError(`port ${place.storePort} is in use: choose other ports with --port N`);
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  rmSync(storeFolder(place), { recursive: true, force: true });
  const watchdog = createWatchdog();
  // The shutdown checkpoint may have gigabytes to sync.
  const running = supervise(
    { ...storeSpec(layout, place, walSettings), graceMs: timeoutMs },
    { watchdog, restart: false, onDied },
  );
  scope.defer(() => running.kill().then(watchdog.end));

  const database = await inspectStore(storeUrl(place), timeoutMs);
  await until({ deadlineMs: performance.now() + timeoutMs, signal: scope.signal }, () =>
    database.isReady(),
  );
  let written = 0;
  const took = await timeKeys(
    keys,
    () => `${formatNumber(written)} keys restored`,
    () =>
      restoreDataSet(storeUrl(place), keys, scope.signal, (count) => {
        written = count;
      }),
  );
  console.log(`restore: ${took}`);
  // Otherwise autovacuum would do this during the measurements.
  await inspectPostgres(storeUrl(place), timeoutMs).query("VACUUM (ANALYZE)");
  const bytes = await database.usedBytes();
  await running.stop();
  return bytes;
}
