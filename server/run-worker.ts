/**
 * A worker process: it runs the workflows of its datacenter. Not in run-server.ts, so that neither
 * process loads the other's packages.
 */
import { once } from "node:events";
import type { Problem } from "../protocol/codes.ts";
import { systemClock, systemRandom } from "./clock.ts";
import {
  acceptJwts,
  assemble,
  bounded,
  type Components,
  close,
  hostsOf,
  temporalSettings,
  watchDurability,
} from "./components.ts";
import { createOthers } from "./console/others.ts";
import { listen, REQUEST_TIMEOUT_MS } from "./http/listen.ts";
import { checkIdentity } from "./identity-check.ts";
import { exportAdvisories, exportWorkerMetrics } from "./process-metrics.ts";
import { queryMismatch } from "./routes/members/candidate.ts";
import type { Settings } from "./settings/settings.ts";
import { stopOnSignals } from "./stop-on-signals.ts";
import { connectionSettings } from "./temporal/connection.ts";
import { startWorker } from "./temporal/worker.ts";

/**
 * Temporal's worker would wait 30 s for an unresponsive Temporal, but systemd and Docker kill a
 * process after 20 s.
 */
const STOP_MS = 12_000;

/** Runs `epoxy worker` until it is told to stop. @param again reloads the settings */
export async function runWorker(
  settings: Settings,
  again: () => Settings,
  lifecycleOf = stopOnSignals,
): Promise<void> {
  const components = await assemble(settings, "worker", again);
  const { log, replica, liveSettings, connectPeer } = components;
  const { stopping, onStarted } = lifecycleOf(log);
  const durability = watchDurability(components, stopping);
  await replica.start();
  checkIdentity(components);
  // Temporal is not contacted before this replica has an identity. Until then it counts as
  // reachable.
  let temporalIsReachable = true;
  const app = await listenForMetrics(components, durability, () => temporalIsReachable, stopping);
  onStarted?.();
  const onTemporal = (isReachable: boolean) => {
    temporalIsReachable = isReachable;
  };
  const { peerSecrets } = liveSettings;
  const others = createOthers({ clock: systemClock, replica, peerSecrets, connectPeer });
  const worker = startWorker({
    settings: temporalSettings(settings, liveSettings),
    replica,
    log,
    mismatchOf: (member) => queryMismatch(others, member, settings.cluster),
    signal: stopping,
    onTemporal,
  });
  const stopped = (stopping.aborted ? Promise.resolve() : once(stopping, "abort")).then(() =>
    systemClock.sleep(STOP_MS),
  );
  await Promise.race([worker, stopped]);
  if (app !== null) await bounded(app.close());
  await close({ ...components, others });
}

function temporalAddress(settings: Settings): string {
  return connectionSettings(temporalSettings(settings)).connection.address;
}

async function listenForMetrics(
  components: Components,
  durability: () => readonly Problem[],
  temporalIsReachable: () => boolean,
  stopping: AbortSignal,
) {
  const { settings, liveSettings, replica, store, log, metrics } = components;
  if (settings.metricsListen === null) return null;
  exportWorkerMetrics(components, temporalIsReachable);
  const { buildWorkerApp } = await import("./worker-app.ts");
  const deps = {
    replica,
    store,
    log,
    random: systemRandom,
    metrics: metrics.registry,
    ...components.liveSettings,
    ...acceptJwts(components, stopping),
    hosts: hostsOf(settings),
    storeAdvisories: components.safetyCheck.advisories,
    readyProblems: () => [
      ...durability(),
      ...(temporalIsReachable()
        ? []
        : [
            {
              code: "temporalUnreachable",
              message: `Temporal cannot be reached at ${temporalAddress(settings)}`,
            } as const,
          ]),
    ],
    requestTimeoutMs: REQUEST_TIMEOUT_MS,
  };
  exportAdvisories(components, deps);
  const app = buildWorkerApp(deps, liveSettings.apiTls);
  await listen(app, settings.metricsListen, "metrics");
  return app;
}
