/**
 * A healthy cluster in virtual time, on the links of the slowdown matrix. CPUs and stores take no
 * time, so only the waits for other regions and for timers are measured.
 */

import type { Peers } from "../../proposals/ports.ts";
import type { Limits } from "../../protocol/limits.ts";
import { type Cluster, createCluster } from "../../sim/cluster.ts";
import { type Process, running } from "../../sim/datacenter.ts";
import { builtIn, roundTripMs } from "../../sim/lab/matrix.ts";
import { createWorld, pause, type World } from "../../sim/world.ts";
import { createLinks } from "../faults/slowdown/links.ts";
import type { Servers } from "../faults/stack/sim/servers.ts";

export type Setting = {
  /** Names from sim/lab/matrix.ts. The datacenters are numbered from 1, the voters first. */
  readonly voters?: readonly string[];
  readonly learners?: readonly string[];
  readonly servers?: number;
  /** The CPU load that each process reports, which turns its batching delays on. */
  readonly busyShare?: number;
  readonly limits?: Partial<Limits>;
  readonly seed?: number;
};
export type Scene = Awaited<ReturnType<typeof form>>;
type Routes = { servers: Servers | null };

const UNOBSERVED = { datacenterOpened() {}, onRequest() {}, onReply() {} };
/** Long enough for every estimate of a round trip to converge. */
const SETTLE_MS = 8_000;

/** Forms the cluster, and advances its clock until `measure` has returned. */
export async function inScene<T>(setting: Setting, measure: (scene: Scene) => Promise<T>) {
  const world = createWorld(`latency ${setting.seed ?? 1}`, { limits: setting.limits ?? {} });
  const routes: Routes = { servers: null };
  let isDone = false;
  const result = form(world, setting, routes).then(measure);
  void Promise.allSettled([result]).then(() => {
    isDone = true;
  });
  const hasEnded = () => isDone || world.violation !== null;
  while (!hasEnded()) {
    await world.schedule.run(
      () => hasEnded() || routes.servers?.isOutdated() === true,
      routes.servers === null ? undefined : 1,
    );
    await routes.servers?.update();
  }
  if (world.violation !== null) throw new Error(world.violation.message);
  return result;
}

async function form(world: World, setting: Setting, routes: Routes) {
  const { voters = ["CA", "VA", "EU"], learners = [], busyShare = 0, servers = 1 } = setting;
  const names = [...voters, ...learners];
  const counts = new Map<string, number>();
  let isFormed = false;
  // The cluster forms over short links, which takes fewer events.
  const tripMs = (a: number, b: number) =>
    a === b ? 0 : Math.max(2, isFormed ? roundTripMs(builtIn, names[a - 1], names[b - 1]) : 0);
  const links = createLinks({
    world,
    regions: () => cluster.datacenters,
    roundTripMs: (a, b) => tripMs(a.number, b.number),
    onRequest: ({ kind }) => void counts.set(kind, (counts.get(kind) ?? 0) + 1),
  });
  const cluster: Cluster = createCluster(world, {
    replicas: voters.length,
    servers,
    worker: false,
    encodes: false,
    isBatched: false,
    peers: (process: () => Process) => holdingBack(world, links.peers(process)),
    speedup: 1,
    bandwidths: [null],
    watch: UNOBSERVED,
  });
  if (!(await cluster.form())) throw new Error("the cluster did not form");
  for (const _ of learners)
    cluster.desired.wanted.set(cluster.addDatacenter().number, { voter: false });
  do await pause(world, 600);
  while (!cluster.drivers[0].settled);
  cluster.drivers[0].stopped = true;
  isFormed = true;
  for (const { clock } of cluster.datacenters.flatMap((datacenter) => running(datacenter)))
    Object.assign(clock, { busyShare: () => busyShare });
  await pause(world, SETTLE_MS);
  return {
    world,
    cluster,
    routes,
    /** The requests between peers, by their kind. */
    counts,
    /** The round trip between two datacenters. */
    tripMs,
    /** R: the round trip from a datacenter to its nearest majority of voters. */
    quorumMs: (at: number) =>
      voters.map((_, i) => tripMs(at, i + 1)).sort((a, b) => a - b)[voters.length >> 1],
    replicaAt: (at: number, server = 0) => running(cluster.datacenters[at - 1])[server].replica,
    sleep: (ms: number) => pause(world, ms),
    async timed(work: () => Promise<unknown>): Promise<number> {
      const startMs = world.schedule.nowMs();
      await work();
      return world.schedule.nowMs() - startMs;
    },
  };
}

/** As server/peers/client.ts does, holds back a request that may wait until the next urgent one. */
function holdingBack(world: World, inner: Peers): Peers {
  const held = new Map<number, (() => void)[]>();
  const flush = (to: number) => {
    for (const send of held.get(to) ?? []) send();
    held.delete(to);
  };
  const request: Peers["request"] = (to, message, options) =>
    new Promise((resolve) => {
      const queue = held.get(to) ?? [];
      held.set(to, queue);
      queue.push(() => resolve(inner.request(to, message, options)));
      if (!options.mayWaitMs) flush(to);
      else if (queue.length === 1)
        world.schedule.after(options.mayWaitMs, () => held.get(to) === queue && flush(to));
    });
  return { ...inner, request };
}

export function quantile(values: readonly number[], share: number): number {
  const at = Math.min(values.length - 1, Math.floor(share * values.length));
  return values.toSorted((a, b) => a - b)[at] ?? Number.NaN;
}
