/**
 * The cluster of a campaign: real processes that are started and stopped individually, with a proxy
 * on every link between datacenters.
 */

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type LocalCluster, startCluster } from "../../../cli/dev/cluster.ts";
import {
  apiUrl,
  type DatacenterPlace,
  host,
  layOutDatacenter as placeIn,
  type Size,
} from "../../../cli/dev/layout.ts";
import type { Died, Supervised } from "../../../cli/dev/supervised.ts";
import { type Api, apiAt, sendOnce } from "../../support/api.ts";
import { freeBase } from "../../support/cluster.ts";
import { dataRoot } from "../../support/data-root.ts";
import { eventually } from "../../support/wait.ts";
import { mixWith } from "./baseline.ts";
import { compileSynced } from "./disk/synced.ts";
import { createHaproxies, type Haproxies } from "./haproxy.ts";
import { createLinks, type Links } from "./proxy.ts";
import { type StoreKind, type Stores, startStores } from "./stores.ts";

export type Part = "server" | "worker" | "redis";
export const parts: readonly Part[] = ["server", "worker", "redis"];
/** All processes of a part, or one server by its index from 0. */
export type Target = Part | { readonly server: number };
/** What the datacenters of a signed cluster share. */
export const peerSecret = "the secret of a cluster that is tortured";
const AUDIT_FILE = "audit.log";
const CONFIG_FILE = "epoxy.json";

export type TortureCluster = {
  readonly datacenters: readonly number[];
  readonly folder: string;
  readonly links: Links;
  readonly stores: Stores;
  /** Processes that exited unexpectedly. */
  readonly died: readonly Died[];
  readonly temporal: Supervised;
  readonly temporalAddress: string;
  /** How many processes `kill` has ended so far. */
  readonly killed: Readonly<Record<Part, number>>;
  place(datacenter: number): DatacenterPlace;
  /** Of its first server. */
  api(datacenter: number): Api;
  /** Of each of its servers. */
  apis(datacenter: number): Api[];
  readonly hasHaproxy: boolean;
  /** Where its clients send their requests: to its HAProxy, or else to its servers. */
  endpoints(datacenter: number): Api[];
  /** Sends one request to a server or an endpoint. */
  readonly send: typeof sendOnce;
  /** kill -9; they stay down until `start`. All parts unless named. */
  kill(datacenter: number, ...which: Target[]): Promise<void>;
  /** SIGTERM, and SIGKILL where that takes too long; as `kill` else. */
  stop(datacenter: number, ...which: Part[]): Promise<void>;
  start(datacenter: number, ...which: Target[]): void;
  pause(datacenter: number, ...which: Target[]): void;
  /** SIGCONT; without harm where nothing is stopped. */
  resume(datacenter: number, ...which: Target[]): void;
  pid(datacenter: number, part: Target): number | null;
  /** The failpoint file of that process. It crashes at the step whose name is written there. */
  failpointFile(datacenter: number, part: "server" | "worker"): string;
  /** What the wall clock of its processes shows, see failpoints/clock.mjs; null: the right time. */
  setClock(
    datacenter: number,
    clock: { readonly offsetMs: number; readonly rate: number } | null,
  ): void;
  /** Names the datacenters whose processes start from another build: support/builds/hook.mjs. */
  readonly buildsFile: string;
  /** The audit log that all its processes share, if it was started with `audited`. */
  readonly auditFile: string;
  /** The config file that all its processes reload, if it was started with `configured`. */
  readonly configFile: string;
  /** Ends every fault: heals the links, and resumes or restarts all processes. */
  heal(): void;
  /**
   * Resolves with how long it took until all servers, or those of the named datacenters, said that
   * they serve.
   * @throws Error after `withinMs`
   */
  untilReady(withinMs: number, which?: readonly number[]): Promise<number>;
  /** One more datacenter, with a relay before it; it waits as `joining`. */
  startAnother(): Promise<DatacenterPlace>;
  /** What a process has printed. */
  log(name: string): string;
  end(): Promise<void>;
};

export type Server = {
  readonly datacenter: number;
  readonly index: number;
  readonly name: string;
  readonly api: Api;
};

/** A server that is alone in its datacenter has the name of the datacenter. */
export function serversOf(cluster: TortureCluster, which = cluster.datacenters): Server[] {
  return which.flatMap((datacenter) =>
    cluster.apis(datacenter).map((api, index, all) => {
      return {
        datacenter,
        index,
        name: all.length === 1 ? `dc-${datacenter}` : `dc-${datacenter} server ${index + 1}`,
        api,
      };
    }),
  );
}

type Options = {
  readonly signed?: boolean;
  readonly audited?: boolean;
  readonly configured?: boolean;
  readonly servers?: number | undefined;
  /** Their numbers follow those of the voters. */
  readonly learners?: number;
  /** Whether HAProxy replaces the relays. It needs two servers. */
  readonly haproxy?: boolean;
  /** The launcher of another build, from which some processes run (baseline.ts). */
  readonly baseline?: string | undefined;
  /** The launcher of another build, from which all processes run. */
  readonly epoxy?: string | undefined;
  /** The store of each datacenter. Default: Redis. */
  readonly stores?: readonly StoreKind[];
};

/** @throws CommandError when it does not come up */
export async function startTortureCluster(
  datacenters: number,
  options: Options = {},
): Promise<TortureCluster> {
  const { signed = false, servers = 1, learners = 0, haproxy = false } = options;
  const folder = mkdtempSync(join(dataRoot, "epoxy-torture-"));
  const failpoints = mkdtempSync(join(tmpdir(), "epoxy-failpoints-"));
  const synced = compileSynced(failpoints);
  if (synced === null) delete process.env["LD_PRELOAD"];
  else process.env["LD_PRELOAD"] = synced;
  const stores = await startStores(options.stores ?? [], failpoints);
  process.env["EPOXY_TEST_FAILPOINTS"] = failpoints;
  const buildsFile = join(failpoints, "builds");
  writeFileSync(buildsFile, "");
  process.env["EPOXY_TEST_BUILDS"] = buildsFile;
  if (options.audited) process.env["EPOXY_AUDIT_LOG"] = join(failpoints, AUDIT_FILE);
  // The servers compare their records throughout, and logs.ts fails a run on any alarm.
  process.env["EPOXY_VERIFY_INTERVAL_MS"] = "2000";
  const preloads = [
    new URL("failpoints/hook.mjs", import.meta.url),
    new URL("failpoints/clock.mjs", import.meta.url),
    new URL("failpoints/store.mjs", import.meta.url),
    new URL("../../support/builds/hook.mjs", import.meta.url),
  ].map(({ href }) => href);
  // A local cluster removes secrets from its processes' environment, so each restores this one
  // before it reads its settings.
  if (signed)
    preloads.push(
      "data:text/javascript,process.env.EPOXY_PEER_SECRET=process.env.TORTURE_PEER_SECRET",
    );
  process.env["TORTURE_PEER_SECRET"] = peerSecret;
  if (options.configured) {
    process.env["TORTURE_CONFIG"] = join(failpoints, CONFIG_FILE);
    writeFileSync(process.env["TORTURE_CONFIG"], "{}");
    preloads.push("data:text/javascript,process.env.EPOXY_CONFIG=process.env.TORTURE_CONFIG");
  }
  process.env["NODE_OPTIONS"] = preloads.map((url) => `--import=${url}`).join(" ");
  const size = { datacenters, learners, servers, tls: haproxy, port: await freeBase() };
  const died: Died[] = [];
  const links = createLinks();
  const haproxies = haproxy ? await createHaproxies(size, folder) : null;
  if (!haproxy)
    for (let number = 1; number <= datacenters + learners; number++)
      await openRelay(links, size, number);
  const abort = new AbortController();
  let local: LocalCluster;
  try {
    const epoxy = options.baseline === undefined ? options.epoxy : mixWith(options.baseline, size);
    const build = epoxy === undefined ? {} : { epoxy };
    // HAProxy needs the certificates that the start writes, and the cluster forms through HAProxy.
    [local] = await Promise.all([
      startCluster(
        { ...size, ...build, data: folder, restart: false, relayed: true, signal: abort.signal },
        { onDied: (death) => void died.push(death) },
      ),
      haproxies?.start(),
    ]);
  } catch (error) {
    abort.abort();
    await haproxies?.stop();
    await links.close();
    await stores.stop();
    throw error;
  }
  return handleOf(local, { links, haproxies, stores, died, size, failpoints, buildsFile });
}

/**
 * The ports are computed here, because the relays must listen before the first server connects to
 * one.
 */
function openRelay(links: Links, size: Size, datacenter: number): Promise<void> {
  const { servers } = placeIn(datacenter, true, size, "", true);
  return links.open(
    datacenter,
    servers[0]?.relayPort as number,
    ...servers.map(({ peerPort }) => peerPort),
  );
}

type Around = {
  readonly links: Links;
  readonly haproxies: Haproxies | null;
  readonly stores: Stores;
  readonly died: Died[];
  readonly size: Size;
  readonly failpoints: string;
  readonly buildsFile: string;
};

function handleOf(
  local: LocalCluster,
  { links, haproxies, stores, died, size, failpoints, buildsFile }: Around,
): TortureCluster {
  const datacenters = local.layout.datacenters.map(({ number }) => number);
  const supervised = (datacenter: number, which: readonly Target[]): Supervised[] => {
    const { store: redis, servers, workers } = local.partsOf(datacenter);
    const wanted = which.length === 0 ? parts : which;
    const all = { redis: [redis], server: servers, worker: workers };
    return wanted.flatMap((part) =>
      typeof part === "string" ? all[part] : servers.slice(part.server, part.server + 1),
    );
  };
  const signal = (name: NodeJS.Signals, datacenter: number, which: readonly Target[]) => {
    for (const each of supervised(datacenter, which)) send(each, name);
  };
  const killed: Record<Part, number> = { server: 0, worker: 0, redis: 0 };
  const places = new Map(local.layout.datacenters.map((place) => [place.number, place]));
  const placeOf = (datacenter: number): DatacenterPlace => {
    const place = places.get(datacenter);
    if (place === undefined) throw new RangeError(`there is no datacenter ${datacenter}`);
    return place;
  };
  const request = haproxies?.send ?? sendOnce;
  const apis = (datacenter: number) =>
    placeOf(datacenter).servers.map((_, i) => apiAt(apiUrl(placeOf(datacenter), i), request));
  const heal = () => {
    links.heal();
    if (local.temporal.pid() === null) local.temporal.start();
    for (const datacenter of datacenters) {
      signal("SIGCONT", datacenter, []);
      for (const each of supervised(datacenter, [])) each.start();
    }
  };
  return {
    datacenters,
    folder: local.folder,
    links,
    stores,
    died,
    temporal: local.temporal,
    temporalAddress: `${host}:${local.layout.temporalPort}`,
    killed,
    place: placeOf,
    api: (datacenter) => apis(datacenter)[0] as Api,
    apis,
    hasHaproxy: haproxies !== null,
    endpoints: haproxies?.endpoints ?? apis,
    send: request,
    async kill(datacenter, ...which) {
      for (const part of which.length === 0 ? parts : which) {
        const running = supervised(datacenter, [part]).filter((each) => each.pid() !== null);
        killed[typeof part === "string" ? part : "server"] += running.length;
      }
      await Promise.all(supervised(datacenter, which).map((each) => each.kill()));
    },
    async stop(datacenter, ...which) {
      await Promise.all(supervised(datacenter, which).map((each) => each.stop()));
    },
    start: (datacenter, ...which) => {
      for (const each of supervised(datacenter, which)) each.start();
    },
    pause: (datacenter, ...which) => signal("SIGSTOP", datacenter, which),
    resume: (datacenter, ...which) => signal("SIGCONT", datacenter, which),
    pid: (datacenter, part) => supervised(datacenter, [part])[0]?.pid() ?? null,
    failpointFile: (datacenter, part) => join(failpoints, `${placeOf(datacenter).name}.${part}`),
    setClock(datacenter, clock) {
      const file = join(failpoints, `${placeOf(datacenter).name}.clock`);
      if (clock === null) rmSync(file, { force: true });
      else writeFileSync(file, JSON.stringify(clock));
    },
    buildsFile,
    auditFile: join(failpoints, AUDIT_FILE),
    configFile: join(failpoints, CONFIG_FILE),
    heal,
    untilReady: (withinMs, which = datacenters) =>
      eventually(`datacenters ${which.join(", ")} are ready`, withinMs, async () =>
        (await Promise.all(which.flatMap(apis).map((each) => each.isReady()))).every(Boolean),
      ),
    async startAnother() {
      const number = datacenters.length + 1;
      await openRelay(links, size, number);
      const place = await local.startAnother();
      places.set(number, place);
      datacenters.push(number);
      return place;
    },
    log: (name) => readFileSync(join(local.folder, "logs", `${name}.log`), "utf8"),
    async end() {
      heal();
      await local.stop();
      await haproxies?.stop();
      await links.close();
      await stores.stop();
      // The next cluster's build must not inherit these.
      for (const name of [
        "LD_PRELOAD",
        "NODE_OPTIONS",
        "EPOXY_AUDIT_LOG",
        "EPOXY_VERIFY_INTERVAL_MS",
      ])
        delete process.env[name];
      rmSync(failpoints, { recursive: true, force: true });
      if (process.env["EPOXY_TEST_KEEP"] === undefined)
        rmSync(local.folder, { recursive: true, force: true });
      else console.log(`kept ${local.folder}`);
    },
  };
}

function send(each: Supervised, signal: NodeJS.Signals): void {
  const pid = each.pid();
  if (pid === null) return;
  try {
    process.kill(pid, signal);
  } catch {
    // It is gone already.
  }
}
