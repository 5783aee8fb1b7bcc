/** A simulated cluster, with controls for membership changes and fault injection. */
import type { MemoryDisk } from "../store/memory.ts";
import { createUnencodedCodec } from "../store/record-codec.ts";
import { type Build, thisBuild } from "./builds.ts";
import {
  createDatacenter,
  type DatacenterDeps,
  openProcess,
  type Process,
  type Role,
  running,
  type SimDatacenter,
} from "./datacenter.ts";
import { type Desired, type Driver, startDriver } from "./driver.ts";
import { CALM, type FaultProfile } from "./fault-profile.ts";
import { REGIONS } from "./links.ts";
import { createNetwork, type Network, type NetworkDeps } from "./network.ts";
import { drawRate } from "./rates.ts";
import { createTemporal, type Temporal } from "./temporal.ts";
import { pause, type World, within } from "./world.ts";

export type ClusterOptions = {
  readonly replicas: number;
  /**
   * The number of server processes per datacenter, and whether a worker process runs beside them.
   */
  readonly servers: number;
  readonly worker: boolean;
  readonly encodes: boolean;
  readonly speedup: number;
  /** Link bandwidths in bytes per millisecond. Each datacenter draws one; null is unlimited. */
  readonly bandwidths: readonly (number | null)[];
  /**
   * Whether a third of the processes report a busy CPU, so that their writes and reads are batched.
   * Default: true.
   */
  readonly isBatched?: boolean | undefined;
  /** The size of each process's record cache. Default: as in a server. */
  readonly cacheEntriesMax?: number;
  /** The first datacenter's storage, filled with encoded records by a restore. */
  readonly firstDisk?: MemoryDisk;
  /** The build of the datacenter with this number. Default: this one. */
  readonly buildOf?: (number: number) => Build;
  /** Replaces the simulator's network, whose controls then have no effect. */
  readonly peers?: DatacenterDeps["peers"];
  readonly watch: Pick<NetworkDeps, "onRequest" | "onReply"> & {
    datacenterOpened(datacenter: SimDatacenter): void;
  };
};

export type Cluster = {
  readonly datacenters: readonly SimDatacenter[];
  readonly network: Network;
  readonly temporal: Temporal;
  readonly desired: Desired;
  readonly drivers: Driver[];
  faultProfile: FaultProfile;
  /** Starts a datacenter with empty storage. It is not yet in the desired membership. */
  addDatacenter(): SimDatacenter;
  /** Starts the datacenter's missing processes. */
  boot(datacenter: SimDatacenter): void;
  drive(datacenter: SimDatacenter): Driver;
  /** Bootstraps the first datacenter and adds the others. Resolves with false on a timeout. */
  form(withinMs?: number): Promise<boolean>;
};

export function createCluster(world: World, options: ClusterOptions): Cluster {
  const rng = world.rng.fork("cluster");
  const bandwidthRng = world.rng.fork("lines");
  const rateRng = world.rng.fork("rates");
  const datacenters: SimDatacenter[] = [];
  const temporal = createTemporal(world);
  const desired: Desired = { wanted: new Map() };
  const network = createNetwork({
    world,
    faultProfile: () => cluster.faultProfile,
    datacenters: () => datacenters,
    encodes: options.encodes,
    speedup: options.speedup,
    ...options.watch,
  });
  const deps: DatacenterDeps = {
    world,
    faultProfile: () => cluster.faultProfile,
    peers: options.peers ?? network.peers,
    workflows: temporal.workflows,
    cacheEntriesMax: options.cacheEntriesMax,
    busyShare: ({ number, opened }) =>
      options.isBatched !== false && (number + opened) % 3 === 0 ? 0.9 : 0,
  };

  const startProcess = (datacenter: SimDatacenter, role: Role): Process => {
    const process = openProcess(deps, datacenter, role);
    // A process that fails to start exits, and is restarted later.
    process.replica.start().catch((error) => process.kill(`it could not start: ${error}`));
    return process;
  };
  const cluster: Cluster = {
    datacenters,
    network,
    temporal,
    desired,
    drivers: [],
    faultProfile: CALM,
    addDatacenter() {
      const number = datacenters.length + 1;
      const build = options.buildOf?.(number) ?? thisBuild;
      const codec = options.encodes ? build.createChecksumCodec(world) : createUnencodedCodec();
      const datacenter = createDatacenter({
        number,
        build,
        region: rng.between(0, REGIONS - 1),
        codec,
        rate: drawRate(rateRng),
      });
      if (datacenters.length === 0 && options.firstDisk !== undefined)
        datacenter.disk = options.firstDisk;
      datacenters.push(datacenter);
      network.limitBandwidth(datacenter, bandwidthRng.pick(options.bandwidths));
      options.watch.datacenterOpened(datacenter);
      cluster.boot(datacenter);
      return datacenter;
    },
    boot(datacenter) {
      if (datacenter.lost || datacenter.isDown) return;
      for (let servers = running(datacenter).length; servers < options.servers; servers++)
        startProcess(datacenter, "server");
      if (options.worker && running(datacenter, "worker").length === 0)
        startProcess(datacenter, "worker");
    },
    drive(datacenter) {
      const driver = startDriver(
        {
          world,
          temporal,
          datacenters: () => datacenters,
          desired,
          rng: rng.fork(`driver ${cluster.drivers.length}`),
        },
        datacenter,
      );
      cluster.drivers.push(driver);
      return driver;
    },
    form: (withinMs = 60_000) => form(world, cluster, options.replicas, withinMs),
  };
  return cluster;
}

async function form(
  world: World,
  cluster: Cluster,
  replicas: number,
  withinMs: number,
): Promise<boolean> {
  const all = Array.from({ length: replicas }, () => cluster.addDatacenter());
  const [first] = all as [SimDatacenter];
  const [process] = running(first) as [Process];
  await pause(world, 1);
  const input = { clusterName: "sim", name: "dc-1", peerUrl: first.url, apiUrl: first.apiUrl };
  await within(world, 10_000, process.replica.bootstrap(input));
  for (const datacenter of all) cluster.desired.wanted.set(datacenter.number, { voter: true });
  const driver = cluster.drive(first);
  for (
    let waited = 0;
    waited < withinMs && !driver.settled && world.violation === null;
    waited += 100
  )
    await pause(world, 100);
  return driver.settled;
}
