/** Connects the gauges of a server or worker to its components. */
import { temporalValidity, validityOf } from "./access/validity.ts";
import { readLastBackupMs } from "./backup/last-backup.ts";
import { systemClock } from "./clock.ts";
import type { Components } from "./components.ts";
import { countWorkers } from "./console/has-worker.ts";
import type { AppDeps } from "./http/app-deps.ts";
import { advisoriesOf } from "./routes/health.ts";
import { createContentsEstimator } from "./store/contents.ts";
import { startSampler } from "./store/sampler.ts";
import { addAdvisoryGauge } from "./telemetry/advisory-gauge.ts";
import { addIdentityGauges } from "./telemetry/identity-gauges.ts";
import { addWorkerGauges } from "./telemetry/metrics.ts";
import { addOutlookGauges } from "./telemetry/outlook.ts";
import { trackReplication } from "./telemetry/replication.ts";
import { addServerGauges } from "./telemetry/server-gauges.ts";

/**
 * Measures the store until `signal` is aborted.
 * @returns what the API reports to the metrics, and reads from them
 */
export function exportServerMetrics(
  components: Components,
  signal: AbortSignal,
): Pick<AppDeps, "onWatchers" | "outlook"> {
  const { settings, limits, replica, store, safetyCheck, metrics, log } = components;
  const deps = { clock: systemClock, log, signal };
  const { countKeys } = store;
  const contents = createContentsEstimator({
    ...deps,
    store,
    tombstoneBytes: () => replica.report().deletedKeys?.bytes ?? null,
  });
  const measureUsage = async () => {
    const usage = await store.usage();
    await contents.update(usage.usedBytes);
    return usage;
  };
  let watchers = 0;
  let watchersByToken: ReadonlyMap<string, number> = new Map();
  exportIdentity(components, "server");
  addServerGauges(metrics.registry, {
    limits,
    report: () => replica.report(),
    storeTakesWrites: () => store.reachable() && safetyCheck.full() === null,
    usage: startSampler(deps, {
      what: "the size of the store",
      isScan: false,
      measure: measureUsage,
    }),
    keys:
      countKeys === undefined
        ? () => null
        : startSampler(deps, { what: "the number of keys", isScan: true, measure: countKeys }),
    capacityBytes: settings.storeCapacity,
    changesAgeMaxMs: settings.changesAgeMaxMs,
    workers: () => countWorkers(replica.report().processes),
    watchers: () => watchers,
    watchersByToken: () => watchersByToken,
    lastBackupMs: startSampler(deps, {
      what: "the time of the last backup",
      isScan: false,
      measure: () => readLastBackupMs(store),
    }),
  });
  const replication = trackReplication({ ...deps, store, report: () => replica.report() });
  const outlook = () => ({ contents: contents.latest(), replication: replication() });
  addOutlookGauges(metrics.registry, outlook);
  return {
    outlook,
    onWatchers(count, byToken) {
      watchers = count;
      watchersByToken = byToken;
    },
  };
}

/** Exports what `/readyz` reports as advisories, so that an alert sees what `epoxy doctor` does. */
export function exportAdvisories(
  { metrics, replica, liveSettings }: Components,
  deps: Parameters<typeof advisoriesOf>[0],
): void {
  addAdvisoryGauge(metrics.registry, () => [
    ...advisoriesOf(deps, replica.report()).map(({ code }) => code),
    ...(liveSettings.isReloadRefused() ? ["reloadRefused"] : []),
  ]);
}

export function exportWorkerMetrics(
  components: Components,
  temporalIsReachable: () => boolean,
): void {
  exportIdentity(components, "worker");
  addWorkerGauges(components.metrics.registry, temporalIsReachable);
}

function exportIdentity(
  { settings, liveSettings, build, replica, metrics }: Components,
  role: "server" | "worker",
): void {
  addIdentityGauges(metrics.registry, {
    role,
    version: build,
    settings,
    report: () => replica.report(),
    certificates: () => [
      ...validityOf("api", liveSettings.apiTls.now()),
      ...validityOf("peer", liveSettings.peerTls.now()),
      ...temporalValidity(liveSettings.temporalTls.now()),
    ],
  });
}
