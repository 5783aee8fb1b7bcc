/** Runs one cell in virtual time. The same cell always has the same result. */
import { thresholds } from "../../../protocol/quorum.ts";
import type { SimDatacenter } from "../../../sim/datacenter.ts";
import { createWorld, pause } from "../../../sim/world.ts";
import type { Servers } from "../stack/sim/servers.ts";
import { mustSucceed } from "./bounds.ts";
import { FAULTS } from "./faults.ts";
import { startLoad, TIMEOUT_MS } from "./load.ts";
import {
  type Cell,
  type Figures,
  formScene,
  type Request,
  type Result,
  type Scene,
} from "./scene.ts";

/** The replicas measure their round trips before the load starts. */
const IDLE_MS = 1_500;
const WARM_UP_MS = 500;
/** The clients also have to connect, measure their latency and queue for the locks. */
const CLIENT_WARM_UP_MS = 2_000;
/** The fault starts at a random time in this span, and so at any phase of the heartbeats. */
const PHASE_MS = 500;

export async function runCell(cell: Cell): Promise<Result> {
  // Loading the routes takes longer than a cell without them.
  const clients = cell.throughClient ? await import("./clients.ts") : null;
  const world = createWorld(`slowdown ${cell.bad} ${cell.seed}`, { limits: cell.limits ?? {} });
  let servers = null as Servers | null;
  let isDone = false;

  async function run(): Promise<Result> {
    const scene = await formScene(world, cell);
    await pause(world, IDLE_MS);
    if (clients === null) await startLoad(scene);
    else servers = clients.startClients(scene);
    await pause(
      world,
      (clients === null ? WARM_UP_MS : CLIENT_WARM_UP_MS) + PHASE_MS * world.rng.next(),
    );
    return measureFault(scene);
  }
  const result = run();
  void Promise.allSettled([result]).then(() => {
    isDone = true;
  });
  const hasEnded = () => isDone || world.violation !== null;
  while (!hasEnded()) {
    // The routes yield with setImmediate, which must take next to no virtual time.
    await world.schedule.run(
      () => hasEnded() || servers?.isOutdated() === true,
      servers === null ? undefined : 1,
    );
    await servers?.update();
  }
  if (world.violation !== null)
    throw new Error(`${world.violation.invariant}: ${world.violation.message}`);
  return result;
}

async function measureFault(scene: Scene): Promise<Result> {
  const { world, cell, requests, counts } = scene;
  const inject = FAULTS[cell.fault];
  if (inject === undefined) throw new Error(`there is no fault "${cell.fault}"`);
  await inject(scene);
  const startMs = world.schedule.nowMs();
  for (const what of ["peer requests", "fetches", "instances", "recovered"]) counts.set(what, 0);
  await pause(world, 1_000 * cell.seconds);
  scene.isOver = true;
  const isAwaited = ({ column, endMs }: Request) => endMs === null && mustSucceed(cell, column);
  for (let ms = 0; ms <= TIMEOUT_MS && requests.some(isAwaited); ms += 100) await pause(world, 100);

  const affected = requests.filter(({ endMs }) => endMs === null || endMs >= startMs);
  const columns = new Map<string, Figures>();
  for (const name of new Set(affected.map(({ column }) => column))) {
    const byRegion = scene.cluster.datacenters.map((region) => {
      const own = affected.filter(
        (request) => request.column === name && request.region === region,
      );
      return figuresOf(own, quorumRoundTripMs(scene, region), startMs + 500 * cell.seconds);
    });
    columns.set(name, worstOf(byRegion));
  }
  return { cell, columns, counts };
}

function quorumRoundTripMs(scene: Scene, region: SimDatacenter): number {
  const { cell, healthy, learner, roundTripMs } = scene;
  const tripsMs = healthy
    .filter((peer) => peer !== region)
    .map((peer) => roundTripMs(region, peer));
  // A voter is part of its own quorum, and a learner is not.
  if (region !== learner) tripsMs.push(0);
  return tripsMs.sort((a, b) => a - b)[thresholds(cell.regions.length).slow - 1] as number;
}

function figuresOf(requests: readonly Request[], tripMs: number, halfTimeMs: number): Figures {
  const latencyMs = ({ startMs, endMs }: Request) => (endMs as number) - startMs;
  const succeeded = requests.filter(({ isOk }) => isOk);
  const steadyMs = succeeded.filter(({ startMs }) => startMs >= halfTimeMs).map(latencyMs);
  const worstMs = Math.max(0, ...succeeded.map(latencyMs));
  const medianMs = steadyMs.sort((a, b) => a - b)[steadyMs.length >> 1] ?? 0;
  return {
    worstMs,
    medianMs,
    worstR: worstMs / tripMs,
    medianR: medianMs / tripMs,
    failed: requests.length - succeeded.length,
  };
}

/** The highest of each latency, and the sum of the failures. */
export function worstOf(all: readonly Figures[]): Figures {
  const max = (name: keyof Figures) => Math.max(0, ...all.map((figures) => figures[name]));
  const failed = all.reduce((sum, figures) => sum + figures.failed, 0);
  return {
    worstMs: max("worstMs"),
    worstR: max("worstR"),
    medianMs: max("medianMs"),
    medianR: max("medianR"),
    failed,
  };
}
