/**
 * An open-loop workload on hot keys: requests arrive at random times, whether or not earlier ones
 * have finished. The closed-loop clients of clients.ts stop sending when they wait, which ends any
 * livelock. The clock offsets and slow links of this workload are no faults, so they stay for the
 * whole run.
 */
import type { Command, Key } from "../protocol/types.ts";
import { startClients, type Workload } from "./clients.ts";
import type { Cluster } from "./cluster.ts";
import type { SimDatacenter } from "./datacenter.ts";
import type { ClientRequest, Operation } from "./history.ts";
import type { Rng } from "./random.ts";
import { pause, type World } from "./world.ts";

export type Load = {
  /**
   * Requests for each datacenter in one round trip, during the faults and in the check of progress.
   */
  readonly faultyRate: number;
  readonly rate: number;
  /**
   * Whether some processes delay their batches. That thins out their instances, which shortens
   * dependency chains.
   */
  readonly isBatched: boolean;
  readonly hotKeys: number;
  /** Each wall clock is ahead or behind by up to this much. */
  readonly clockOffsetMs: number;
  /** A third of the links are slower in one direction, by up to this much. */
  readonly slowLinkMs: number;
};

export type OpenLoop = {
  /**
   * The slowest round trip between two datacenters, but at least 100 ms, since timers dominate
   * below that.
   */
  roundTripMs(): number;
  /**
   * Replaces the clock skews that faults have left, which may be days, by offsets that the cluster
   * tolerates.
   */
  resetClocks(): void;
  /** Changes to the full rate, and reports each request from now on with its response. */
  observe(listener: (datacenter: SimDatacenter, response: Promise<Operation | null>) => void): void;
  stop(): void;
  /** Whether it has stopped, and no request is in flight. */
  isDone(): boolean;
};

type Dependencies = {
  readonly world: World;
  readonly cluster: Cluster;
  readonly load: Load;
  readonly workload: Workload;
  readonly history: Operation[];
};

const FIRST_CLIENT = 10_000;
const TIMEOUT_MS = 10_000;
const ROUND_TRIP_MS_MIN = 100;

export function drawLoad(rng: Rng): Load {
  return {
    rate: rng.pick([3, 3, 6, 10, 24]),
    faultyRate: rng.chance(0.1) ? 2 : 0.5,
    isBatched: rng.chance(0.3),
    hotKeys: rng.pick([1, 1, 1, 3]),
    // Peers refuse each other's messages at a difference of 60 s.
    clockOffsetMs: rng.pick([0, 100, 1_000, 29_000]),
    slowLinkMs: rng.pick([0, 0, 30, 120]),
  };
}

export function startOpenLoop({ world, cluster, load, workload, history }: Dependencies): OpenLoop {
  const rng = world.rng.fork("open loop");
  const { datacenters, network } = cluster;
  const sender = startClients({
    world,
    datacenters: () => datacenters,
    history,
    workload: { ...workload, clients: 0, timeoutMs: TIMEOUT_MS },
  });
  const resetClocks = () => {
    for (const datacenter of datacenters)
      datacenter.wallSkewMs = Math.round((2 * rng.next() - 1) * load.clockOffsetMs);
  };
  resetClocks();
  for (const from of datacenters) {
    for (const to of datacenters)
      if (to !== from && rng.chance(1 / 3))
        network.slowDown(from, to, rng.next() * load.slowLinkMs);
  }
  let listener: Parameters<OpenLoop["observe"]>[0] | null = null;
  let isStopped = false;
  let inFlight = 0;

  const wanted = () =>
    datacenters.filter(({ number, lost }) => !lost && cluster.desired.wanted.has(number));
  const roundTripMs = () =>
    Math.max(
      ROUND_TRIP_MS_MIN,
      ...wanted().flatMap((a) => wanted().map((b) => network.roundTripMs(a, b))),
    );

  async function run(): Promise<void> {
    for (let number = 0; !isStopped && world.violation === null; number++) {
      const voters = wanted().filter(
        (datacenter) => cluster.desired.wanted.get(datacenter.number)?.voter === true,
      );
      const datacenter = rng.pick(voters.length === 0 ? datacenters : voters);
      const response = sender.request(
        FIRST_CLIENT + number,
        datacenter,
        drawRequest(rng, load, number),
      );
      inFlight++;
      void response.then(() => inFlight--);
      listener?.(datacenter, response);
      const perRoundTrip =
        (listener === null ? load.faultyRate : load.rate) * Math.max(1, voters.length);
      // Exponential gaps: a Poisson process.
      await pause(world, (-Math.log(1 - rng.next()) * roundTripMs()) / perRoundTrip);
    }
  }
  void run();

  return {
    roundTripMs,
    resetClocks,
    observe(next) {
      listener = next;
    },
    stop() {
      isStopped = true;
    },
    isDone: () => isStopped && inFlight === 0,
  };
}

/**
 * The keys are not those of the closed-loop clients, so that the linearizability checker can search
 * the two histories apart.
 */
function drawRequest(rng: Rng, { hotKeys }: Load, number: number): ClientRequest {
  const key = () => `h${rng.between(1, hotKeys)}` as Key;
  const set = (): Command => ({
    kind: "set",
    key: key(),
    value: new TextEncoder().encode(`o${number}`),
  });
  const kind = rng.weighted({ set: 80, twoSets: 5, get: 5, read: 10 });
  if (kind === "read") return { kind, key: key() };
  const commands =
    kind === "get" ? [{ kind, key: key() }] : kind === "set" ? [set()] : [set(), set()];
  return { kind: "propose", commands, idempotencyKey: rng.chance(0.5) ? `o${number}` : null };
}
