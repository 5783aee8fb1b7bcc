/**
 * Runs the processes of one datacenter: its database, its servers, its worker and its Consul
 * gateway.
 */
import { type Balancer, startBalancer } from "./balancer.ts";
import { until, type Waiting } from "./join.ts";
import type { DatacenterPlace, Layout } from "./layout.ts";
import type { PostgresSettings } from "./postgres-files.ts";
import { postmasterStatus } from "./postgres-processes.mjs";
import type { ProcessKind } from "./processes.ts";
import {
  gatewaySpec,
  type Programs,
  portIsTaken,
  redisIsUp,
  serverSpec,
  storeSpec,
  workerSpec,
} from "./processes.ts";
import { storeTitles } from "./stores.ts";
import { type Supervised, supervise, type Watching } from "./supervised.ts";

export type DatacenterParts = {
  readonly store: Supervised;
  readonly servers: readonly Supervised[];
  readonly workers: readonly Supervised[];
};
export type Datacenter = {
  readonly place: DatacenterPlace;
  /** Starts the servers and the worker once the database responds. */
  startNodes(waiting: Waiting): Promise<void>;
  /**
   * Starts its Consul gateway, if it has one, and waits until that listens. Before the servers are
   * ready, it would fail over at once.
   */
  startGateway(waiting: Waiting): Promise<void>;
  stopGateway(): Promise<void>;
  parts(): DatacenterParts;
  pids(): { server: number[]; worker: number[]; store: number | null; consul?: number | null };
  stopNodes(): Promise<void>;
  stopStore(): Promise<void>;
  kill(): Promise<void>;
  /** Starts its database, servers and worker if they are down, after `kill`, `stop` or a crash. */
  revive(waiting: Waiting): Promise<void>;
  /** Shuts all its processes down gracefully, the database last. They stay down until `revive`. */
  stop(): Promise<void>;
  isStopped(): boolean;
};

type DatacenterInput = {
  readonly programs: Programs;
  readonly layout: Layout;
  readonly place: DatacenterPlace;
  readonly wan: Record<string, number> | null;
  readonly isFormed: () => boolean;
  readonly postgresSettings?: PostgresSettings | undefined;
  readonly externalStore?: string | undefined;
  readonly peerSecret?: string | undefined;
  /** All datacenters that exist now. */
  readonly places: () => readonly DatacenterPlace[];
  readonly watch: (kind: ProcessKind) => Watching;
};

/** Starts only the database. */
export function createDatacenter({
  watch,
  places,
  isFormed,
  ...rest
}: DatacenterInput): Datacenter {
  const node = { ...rest, isFormed: isFormed() };
  const { layout, place } = node;
  const spec = storeSpec(layout, place, node.postgresSettings);
  const store = supervise(spec, watch(place.store));
  let balancer: Balancer | null = null;
  let servers: Supervised[] = [];
  let workers: Supervised[] = [];
  let gateway: Supervised | null = null;
  const nodes = () => [...workers, ...servers];
  const running = (list: readonly Supervised[]) =>
    list.map((each) => each.pid()).filter((pid) => pid !== null);
  let isStopped = false;

  async function storeIsUp(): Promise<boolean> {
    const pid = store.pid();
    const data = spec.postgresData;
    return data === undefined
      ? redisIsUp(place)
      : pid !== null && postmasterStatus({ pid, data }) === "ready";
  }
  async function untilNodesMayStart(waiting: Waiting): Promise<void> {
    await until(waiting, storeIsUp);
    if (place.balancerPort !== null && balancer === null && !waiting.signal.aborted) {
      const peerPorts = place.servers.map(({ peerPort }) => peerPort);
      balancer = await startBalancer(place.balancerPort, peerPorts);
    }
    // The cluster may have been stopped meanwhile, and nothing would stop what is started after
    // that.
    if (waiting.signal.aborted) closeBalancer();
    waiting.signal.throwIfAborted();
  }
  function closeBalancer(): void {
    balancer?.close();
    balancer = null;
  }
  async function stopNodes(): Promise<void> {
    await Promise.all(nodes().map((each) => each.stop()));
    closeBalancer();
  }

  return {
    place,
    async startNodes(waiting) {
      waiting.say(place.number, `starts ${storeTitles[place.store]}`);
      await untilNodesMayStart(waiting);
      waiting.say(place.number, "starts its servers");
      servers = place.servers.map((_, index) => {
        // Once the cluster is formed, a restart drops --bootstrap, so that an emptied first
        // datacenter can rejoin.
        const current = () => serverSpec({ ...node, isFormed: isFormed() }, index);
        return supervise({ ...current(), beforeRestart: current }, watch("server"));
      });
      workers = [supervise(workerSpec(node), watch("worker"))];
    },
    async startGateway(waiting) {
      const { consulPort } = place;
      if (consulPort === null) return;
      waiting.signal.throwIfAborted();
      waiting.say(place.number, "starts its Consul gateway");
      const current = () => gatewaySpec(node, places());
      if (gateway === null)
        gateway = supervise({ ...current(), beforeRestart: current }, watch("consul"));
      else gateway.start();
      await until(waiting, () => portIsTaken(consulPort));
      waiting.say(place.number, "serves Consul's API");
    },
    stopGateway: async () => gateway?.stop(),
    parts: () => ({ store, servers, workers }),
    pids: () => ({
      server: running(servers),
      worker: running(workers),
      store: store.pid(),
      ...(gateway === null ? {} : { consul: gateway.pid() }),
    }),
    stopNodes,
    stopStore: () => store.stop(),
    kill: async () =>
      void (await Promise.all([...nodes(), store, gateway].map((each) => each?.kill()))),
    async revive(waiting) {
      waiting.signal.throwIfAborted();
      isStopped = false;
      store.start();
      await untilNodesMayStart(waiting);
      for (const each of nodes()) each.start();
    },
    async stop() {
      isStopped = true;
      await gateway?.stop();
      await stopNodes();
      await store.stop();
    },
    isStopped: () => isStopped,
  };
}
