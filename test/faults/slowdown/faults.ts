/**
 * The rows of the matrix. The measurement starts when a row's function has finished, and its fault
 * lasts until the cell ends.
 */
import { running, type SimDatacenter } from "../../../sim/datacenter.ts";
import { pause } from "../../../sim/world.ts";
import type { Direction } from "./links.ts";
import { SHARED_KEY, write } from "./load.ts";
import type { Scene } from "./scene.ts";

/** Longer than any cell. */
const FOR_EVER_MS = 3_600_000;
const OUTAGE_MS = 8_000;
const BYTES_PER_MS_OF_10_MBIT = 1_250;

export const FAULTS: Readonly<Record<string, (scene: Scene) => void | Promise<void>>> = {
  none() {},
  crash({ bad }) {
    for (const server of running(bad)) server.kill("fault");
  },
  freeze: (scene) => freeze(scene, FOR_EVER_MS),
  partition: (scene) => drop(scene, () => true),
  "cut-link"(scene) {
    // Consecutive seeds cut each of the region's links.
    const end = scene.healthy[(scene.cell.seed - 1) % scene.healthy.length];
    drop(scene, ({ from, to }) => from === end || to === end);
  },
  deaf: (scene) => drop(scene, ({ to }) => to === scene.bad),
  "no-inbound": (scene) => drop(scene, ({ to, isReply }) => to === scene.bad && !isReply),
  "no-outbound": (scene) => drop(scene, ({ from, isReply }) => from === scene.bad && !isReply),
  flapping: (scene) => drop(scene, (_, elapsedMs) => elapsedMs % 2_000 < 1_000),
  loss(scene) {
    const rng = scene.world.rng.fork("packet loss");
    drop(scene, () => rng.chance(0.05));
  },
  "store-100": ({ bad }) => slowStores([bad], 100),
  "store-500": ({ bad }) => slowStores([bad], 500),
  "store-hangs": ({ bad }) => slowStores([bad], Number.POSITIVE_INFINITY),
  "cpu-one": (scene) => loadCpus(scene, [scene.bad], 2.5),
  pauses: (scene) => repeat(scene, 2_000, () => freeze(scene, 1_000)),
  // As a measured request, the restart keeps a short cell running, and fails it if the region does
  // not resume.
  restart: (scene) => scene.measure("own restart", scene.bad, restart(scene)),
  async return(scene) {
    drop(scene, (_, elapsedMs) => elapsedMs < OUTAGE_MS);
    await pause(scene.world, OUTAGE_MS);
  },
  async "second-outage"(scene) {
    await FAULTS.return?.(scene);
    await pause(scene.world, 2_500);
    freeze(scene, FOR_EVER_MS);
  },
  "cpu-all": (scene) => loadCpus(scene, scene.cluster.datacenters, 1.3),
  "stores-100": ({ cluster }) => slowStores(cluster.datacenters, 100),
  large(scene) {
    const { datacenters } = scene.cluster;
    for (const region of datacenters)
      scene.links.limitUplink(region, BYTES_PER_MS_OF_10_MBIT * (datacenters.length - 1));
    repeat(scene, 1_000, () =>
      scene.measure(
        "own",
        scene.bad,
        Promise.resolve(write(scene, scene.bad, 0, SHARED_KEY, 500_000)),
      ),
    );
  },
};

/** Drops packets on the links of the bad region. */
function drop(
  { world, links, bad }: Scene,
  isLost: (direction: Direction, elapsedMs: number) => boolean,
): void {
  const startMs = world.schedule.nowMs();
  links.drops = (direction, atMs) =>
    (direction.from === bad || direction.to === bad) && isLost(direction, atMs - startMs);
}

function freeze({ world, bad }: Scene, ms: number): void {
  for (const server of running(bad)) server.pausedUntilMs = world.schedule.nowMs() + ms;
}

function slowStores(regions: readonly SimDatacenter[], ms: number): void {
  for (const region of regions) region.slowStore = { ms, untilMs: FOR_EVER_MS };
}

/**
 * Messages queue at a factor of 1.3, and the CPU is overloaded at 2.5. With more peers there are
 * more requests, so each costs less.
 */
function loadCpus(
  { links, healthy }: Scene,
  regions: readonly SimDatacenter[],
  factor: number,
): void {
  for (const region of regions) links.cpuMs.set(region, (factor * 13) / healthy.length);
}

function repeat(scene: Scene, everyMs: number, act: () => void): void {
  if (scene.isOver) return;
  act();
  scene.world.schedule.after(everyMs, () => repeat(scene, everyMs, act));
}

/** A graceful shutdown, a start 2 s later, and a write at each server once all are ready. */
async function restart(scene: Scene): Promise<void> {
  const { world, cluster, bad } = scene;
  const servers = running(bad);
  scene.isDraining = true;
  await pause(world, 500);
  while (servers.some(({ replica }) => replica.report().inFlight > 0)) await pause(world, 50);
  await Promise.all(servers.map(({ replica }) => replica.stop()));
  for (const server of servers) server.kill("stopped");
  await pause(world, 2_000);
  cluster.boot(bad);
  do await pause(world, 50);
  while (running(bad).some(({ replica }) => replica.report().problems.length > 0));
  scene.isDraining = false;
  await Promise.all(servers.map((_, n) => write(scene, bad, n, SHARED_KEY)));
}
