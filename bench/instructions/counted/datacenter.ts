/**
 * A server as run-server.ts starts it, with a token and a peer secret, but on the virtual clock, on
 * Unix sockets and without Temporal.
 */
import { connect } from "node:net";
import { join } from "node:path";
import type { Replica } from "../../../proposals/api.ts";
import type { Clock, Random, Store, Workflows } from "../../../proposals/ports.ts";
import { createReplica } from "../../../proposals/replica.ts";
import { defaultFormats as formats } from "../../../protocol/format.ts";
import { defaultLimits, fixedLimits } from "../../../protocol/limits.ts";
import { live } from "../../../server/access/live.ts";
import { Secret } from "../../../server/access/secret.ts";
import { type AppDeps, buildApp } from "../../../server/app.ts";
import { createHttpPeers } from "../../../server/peers/client.ts";
import type { ConnectPeer } from "../../../server/peers/connect.ts";
import { buildPeerApp } from "../../../server/peers/port.ts";
import { createQueryHandler } from "../../../server/routes/peer-queries.ts";
import { openStore } from "../../../server/store/open.ts";
import { readFigures } from "../../../server/telemetry/figures.ts";
import { createLogger } from "../../../server/telemetry/log.ts";
import { createMetrics } from "../../../server/telemetry/metrics.ts";
import { createRng } from "../../../sim/random.ts";
import type { Plan } from "./control.ts";
import type { Lockstep } from "./lockstep.ts";
import { TOKEN } from "./requests.ts";

export type Datacenter = {
  readonly name: string;
  readonly peerUrl: string;
  readonly apiUrl: string;
  readonly apiPath: string;
  readonly replica: Replica;
};

/**
 * The log and the stream of changes are trimmed from the first second on, as they are in a server
 * that has run for long.
 */
const limits = { ...defaultLimits, keepDecidedMs: 500 };
const CHANGES_MAX = 100;
/** For timeouts that run by the real clock, against which valgrind is slow. */
const REAL_TIMEOUT_MS = 300_000;
const BUILD = "benchmark";
const secrets = live([new Secret("the peer secret of the benchmark")]);

const noTemporal = (): Promise<never> => Promise.reject(new Error("the benchmark has no Temporal"));
const ignore = (): Promise<void> => Promise.resolve();
const workflows: Workflows = {
  beginLearning: ignore,
  abortLearning: ignore,
  replicaStatusChanged: ignore,
  coordinatorUpdate: noTemporal,
};

export async function startDatacenter(
  { folder, storeUrls, omitPreviousValues }: Plan,
  lockstep: Lockstep,
  index: number,
): Promise<Datacenter> {
  const { clock } = lockstep;
  const name = `dc-${index + 1}`;
  const rng = createRng(name);
  const random: Random = {
    next: () => rng.next(),
    id: () => rng.next().toString(16).slice(2).padEnd(32, "0"),
  };
  const log = createLogger({ level: "error" });
  const { meter, registry } = createMetrics(() => replica.report());
  const store = await lockstep.withStoreSocket(() =>
    openTimedStore(storeUrls[index] ?? "", clock, log),
  );
  const connectPeer: ConnectPeer = ({ hostname }, callback) => {
    const socket = connect(join(folder, `${hostname}.sock`), () => callback(null, socket));
  };
  const peers = createHttpPeers({
    connect: connectPeer,
    header: (to) => replica.header(to),
    clock,
    meter,
    log,
    secrets,
    wan: null,
  });
  const onFatal = (error: Error): never => {
    throw error;
  };
  const ports = { limits, formats, store, peers, clock, random, workflows, log, meter };
  const replica: Replica = createReplica(ports, {
    build: BUILD,
    processName: `server ${name}`,
    loops: "all",
    omitPreviousValues,
    onFatal,
  });
  const peerUrl = `http://${name}`;
  const apiUrl = `http://api.${name}`;
  const apiPath = join(folder, `api.${name}.sock`);
  const deps: AppDeps = {
    ...ports,
    build: BUILD,
    replica,
    metrics: registry,
    figures: () => readFigures(registry),
    tokens: live([{ scope: "write", token: new Secret(TOKEN) }]),
    allowedOrigins: live([]),
    peerSecrets: secrets,
    connectPeer,
    hosts: { names: [], takesOthers: true },
    datacenter: { name, cluster: BUILD, apiUrl },
    reconfiguration: noTemporal,
    formCluster: noTemporal,
    takeover: noTemporal,
    readyProblems: () => [],
    inFlightMax: fixedLimits.inFlightMax,
    slowRequestMs: REAL_TIMEOUT_MS,
    requestTimeoutMs: REAL_TIMEOUT_MS,
  };
  await replica.start();
  await buildApp(deps).listen({ path: apiPath });
  await buildPeerApp({ ...deps, secrets, wan: null, handleQuery: createQueryHandler(deps) }).listen(
    { path: join(folder, `${name}.sock`) },
  );
  return { name, peerUrl, apiUrl, apiPath, replica };
}

function openTimedStore(url: string, clock: Clock, log: AppDeps["log"]): Promise<Store> {
  const timeouts = { commandTimeoutMs: REAL_TIMEOUT_MS, connectMs: REAL_TIMEOUT_MS };
  return openStore({
    url,
    limits,
    formats,
    log,
    processId: "server",
    changesMax: CHANGES_MAX,
    later: clock.after,
    ...timeouts,
  });
}
