/**
 * The columns that go through the client library and the routes. A fault of the links between
 * servers does not affect those of clients.
 */
import { assembleClient } from "../../../epoxy-client/src/assemble.ts";
import type { Client } from "../../../epoxy-client/src/client.ts";
import type { SimDatacenter } from "../../../sim/datacenter.ts";
import { pause } from "../../../sim/world.ts";
import { createAgent } from "../stack/sim/agent.ts";
import { createRuntime } from "../stack/sim/runtime.ts";
import { createServers, type Servers } from "../stack/sim/servers.ts";
import { SHARED_KEY, startSharedWrites } from "./load.ts";
import type { Scene } from "./scene.ts";

const LOCAL_ROUND_TRIP_MS = 0.5;
const HOLD_MS = 500;
/** Shorter than `HOLD_MS`, so that a lock always has a waiter when it is released. */
const REST_MS = 300;

/** Starts the clients once the returned servers have built their routes. */
export function startClients(scene: Scene): Servers {
  const { world, bad, healthy, arrive, count } = scene;
  const servers = createServers(world, () => scene.cluster);
  const rng = world.rng.fork("clients");
  const runtime = createRuntime(world, rng);
  const regions = new Map(
    scene.cluster.datacenters.map((region) => [new URL(region.apiUrl).host, region]),
  );

  /** A client in this region, with the nearest endpoints first. */
  function connect(home: SimDatacenter): Client {
    const tripMs = (host: string) =>
      LOCAL_ROUND_TRIP_MS + scene.roundTripMs(home, regions.get(host) as SimDatacenter);
    const agent = createAgent(runtime, {
      setup: (host) => ({ ms: tripMs(host), dropsIdle: false }),
      connect: (host) =>
        regions.get(host) === bad && scene.isDraining
          ? null
          : servers.connect(host, undefined, tripMs(host) / 2),
    });
    const endpoints = [...regions.keys()]
      .sort((a, b) => tripMs(a) - tripMs(b))
      .map((host) => `http://${host}`);
    return assembleClient({ endpoints, hedge: "all" }, { runtime, agent });
  }

  world.schedule.after(1, async () => {
    const client = connect(bad);
    startSharedWrites(scene);
    arrive("put fresh", bad, 5, (n) => client.put(`fresh/${n}`, "value"));
    arrive("put", bad, 5, () => client.put(SHARED_KEY, "value"));
    arrive("get", bad, 3, () => client.get(SHARED_KEY));
    passLock(scene, "lock", [bad, ...healthy.slice(0, 1)].map(connect));
    passLock(scene, "other lock", healthy.slice(0, 2).map(connect));
    const { signal } = await connect(bad).lease({ ttlMs: 3_000 });
    signal.addEventListener("abort", () => count("lost leases"));
  });
  return servers;
}

/**
 * The clients take a lock in turn. A hand-over lasts from the end of one critical section to the
 * start of the next.
 */
function passLock(scene: Scene, column: string, clients: readonly Client[]): void {
  let endHandOver = () => {};
  const hold = async () => {
    endHandOver();
    await pause(scene.world, HOLD_MS);
    const handOver = new Promise<void>((resolve) => {
      endHandOver = resolve;
    });
    if (!scene.isOver) scene.measure(column, scene.bad, handOver);
  };
  const contend = async (client: Client) => {
    for (;;) {
      await client.lock(column, hold).catch(() => scene.count("lock errors"));
      await pause(scene.world, REST_MS);
    }
  };
  for (const client of clients) void contend(client);
}
