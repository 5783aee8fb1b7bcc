/** The cluster of one cell, with the default limits, and the recording of its requests. */
import assert from "node:assert/strict";
import type { Limits } from "../../../protocol/limits.ts";
import type { PeerRequest } from "../../../protocol/messages.ts";
import type { InstanceId } from "../../../protocol/types.ts";
import { type Cluster, createCluster } from "../../../sim/cluster.ts";
import { running, type SimDatacenter } from "../../../sim/datacenter.ts";
import { createObserver } from "../../../sim/invariants/observer.ts";
import { builtIn, roundTripMs as lookUpRoundTripMs } from "../../../sim/lab/matrix.ts";
import { createWorld, pause, type World } from "../../../sim/world.ts";
import { createLinks, type Links } from "./links.ts";

export type Cell = {
  readonly fault: string;
  /** Names from sim/lab/matrix.ts. */
  readonly regions: readonly string[];
  readonly bad: string;
  /** The region of a learner, which is healthy. */
  readonly learner?: string | undefined;
  readonly servers: number;
  readonly seed: number;
  /** For how long requests arrive during the fault. */
  readonly seconds: number;
  readonly throughClient?: boolean;
  /** Whether the invariants of spec/INVARIANTS.md are checked at each write. */
  readonly isObserved?: boolean;
  readonly limits?: Partial<Limits>;
};

export type Request = {
  readonly column: string;
  readonly region: SimDatacenter;
  readonly startMs: number;
  endMs: number | null;
  isOk: boolean;
};

/**
 * The median is that of the slowest region, over the second half of the fault. The latencies are
 * those of successful requests.
 */
export type Figures = Readonly<
  Record<"worstMs" | "worstR" | "medianMs" | "medianR" | "failed", number>
>;
export type Result = {
  readonly cell: Cell;
  readonly columns: ReadonlyMap<string, Figures>;
  readonly counts: ReadonlyMap<string, number>;
};

export type Scene = {
  readonly world: World;
  readonly cell: Cell;
  readonly cluster: Cluster;
  readonly links: Links;
  readonly bad: SimDatacenter;
  /** The other voters. */
  readonly healthy: readonly SimDatacenter[];
  readonly learner: SimDatacenter | null;
  readonly requests: readonly Request[];
  readonly counts: Map<string, number>;
  /** Whether the bad region is out of its load balancer for a restart. */
  isDraining: boolean;
  /** Whether the arrivals have ended. */
  isOver: boolean;
  roundTripMs(a: SimDatacenter, b: SimDatacenter): number;
  count(what: string): void;
  /** Records the time from now until the response. */
  measure(column: string, region: SimDatacenter, response: Promise<unknown>): void;
  /**
   * Measures requests with Poisson arrivals. `send` returns undefined if no server takes the
   * request.
   */
  arrive(
    column: string,
    region: SimDatacenter,
    perSecond: number,
    send: (n: number) => Promise<unknown> | undefined,
  ): void;
};

const JOIN_MS_MAX = 30_000;
const UNOBSERVED = { datacenterOpened() {}, onRequest() {}, onReply() {} };

export async function formScene(world: World, cell: Cell): Promise<Scene> {
  const { nowMs } = world.schedule;
  const requests: Request[] = [];
  const counts = new Map<string, number>();
  const count = (what: string) => void counts.set(what, (counts.get(what) ?? 0) + 1);
  const nameOf = ({ number }: SimDatacenter) =>
    (cell.regions[number - 1] ?? cell.learner) as string;
  const roundTripMs = (a: SimDatacenter, b: SimDatacenter) =>
    lookUpRoundTripMs(builtIn, nameOf(a), nameOf(b));
  const links = createLinks({
    world,
    regions: () => cluster.datacenters,
    roundTripMs,
    onRequest: countTraffic(count),
  });
  const cluster: Cluster = createCluster(world, {
    replicas: cell.regions.length,
    servers: cell.servers,
    worker: false,
    encodes: false,
    isBatched: false,
    peers: links.peers,
    speedup: 1,
    bandwidths: [null],
    watch: cell.isObserved ? createObserver(world) : UNOBSERVED,
  });
  if (!(await cluster.form())) throw new Error("the cluster did not form");
  const voters = [...cluster.datacenters];
  const learner = cell.learner === undefined ? null : await addLearner(world, cluster);
  for (const driver of cluster.drivers) driver.stopped = true;
  // A server backs off only once it has seen another one's process heartbeat advance.
  if (cell.servers > 1) await pause(world, 2 * world.limits.processHeartbeatMs);

  const scene: Scene = {
    world,
    cell,
    cluster,
    links,
    requests,
    counts,
    count,
    roundTripMs,
    isDraining: false,
    isOver: false,
    bad: cluster.datacenters[cell.regions.indexOf(cell.bad)] as SimDatacenter,
    healthy: voters.filter((region) => nameOf(region) !== cell.bad),
    learner,
    measure(column, region, response) {
      const request: Request = { column, region, startMs: nowMs(), endMs: null, isOk: false };
      requests.push(request);
      response.then(
        () => Object.assign(request, { endMs: nowMs(), isOk: true }),
        () => Object.assign(request, { endMs: nowMs() }),
      );
    },
    async arrive(column, region, perSecond, send) {
      const rng = world.rng.fork(`${column} at ${region.number}`);
      for (let n = 0; ; n++) {
        await pause(world, (-1_000 * Math.log(1 - rng.next())) / perSecond);
        if (scene.isOver) return;
        const response = send(n);
        if (response !== undefined) scene.measure(column, region, response);
      }
    },
  };
  return scene;
}

async function addLearner(world: World, cluster: Cluster): Promise<SimDatacenter> {
  const learner = cluster.addDatacenter();
  cluster.desired.wanted.set(learner.number, { voter: false });
  for (let ms = 0; !running(learner).every(({ replica }) => replica.isLearner()); ms += 100) {
    if (ms > JOIN_MS_MAX) throw new Error("the learner did not join");
    await pause(world, 100);
  }
  return learner;
}

/** Runs `body` in virtual time on a new cluster. `seed` determines the world's random choices. */
export async function withScene<T>(
  seed: string,
  cell: Cell,
  body: (scene: Scene) => Promise<T>,
): Promise<T> {
  const world = createWorld(seed, { limits: {} });
  let isDone = false;
  const result = formScene(world, cell).then(body);
  void Promise.allSettled([result]).then(() => {
    isDone = true;
  });
  await world.schedule.run(() => isDone || world.violation !== null);
  assert.equal(world.violation, null);
  return result;
}

/**
 * Only the recoveries of proposed instances count, since unused slots are recovered without any
 * fault.
 */
function countTraffic(count: Scene["count"]): (request: PeerRequest) => void {
  const isRecovered = new Map<InstanceId, boolean>();
  return (request) => {
    count("peer requests");
    if (request.kind === "downloadInstances") count("fetches");
    else if (request.kind === "preAccept" && !isRecovered.has(request.id)) {
      isRecovered.set(request.id, false);
      count("instances");
    } else if (request.kind === "recover" && isRecovered.get(request.id) === false) {
      isRecovered.set(request.id, true);
      count("recovered");
    }
  };
}
