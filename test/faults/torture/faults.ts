/** Faults that several suites use. Each is recorded with its time span. */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { eventually } from "../../support/wait.ts";
import type { Link } from "../partial.ts";
import type { Run } from "./case.ts";
import type { Target, TortureCluster } from "./cluster.ts";
import { truncateToSynced, undoUnsyncedWal } from "./disk/synced.ts";

/**
 * One fault after the other, each at the datacenter whose turn it is, with a pause that lets some
 * of the load through.
 */
export async function inTurn(run: Run, one: (datacenter: number) => Promise<void>): Promise<void> {
  const { datacenters } = run.cluster;
  for (let i = 0; i === 0 || performance.now() < run.endMs; i++) {
    await one(datacenters[i % datacenters.length] as number);
    const restMs = run.rng.between(1_000, 3_000);
    // Not after the last: its healing is timed.
    if (performance.now() < run.endMs) await sleep(restMs);
  }
}

/** Picks this many datacenters at random. */
export function some(run: Run, count: number, among = run.cluster.datacenters): number[] {
  return run.rng.shuffle(among).slice(0, count);
}

/**
 * Kills processes, restarts them after `ms`, and waits until they serve, so that no others go down
 * at the same time.
 */
export async function down(
  run: Run,
  name: string,
  at: readonly number[],
  ms: number,
  ...which: Target[]
): Promise<void> {
  await run.fault(name, at, () => killedFor(run, at, ms, ...which));
  await readyAgain(run, at);
}

export async function killedFor(
  run: Run,
  at: readonly number[],
  ms: number,
  ...which: Target[]
): Promise<void> {
  await Promise.all(at.map((datacenter) => run.cluster.kill(datacenter, ...which)));
  for (const datacenter of at)
    for (const part of which)
      run.count("processes killed", part === "server" ? run.cluster.apis(datacenter).length : 1);
  await sleep(ms);
  for (const datacenter of at) run.cluster.start(datacenter, ...which);
}

/**
 * Simulates a power loss that leaves only synced data. With the settings of deploy/, that includes
 * every acknowledged write.
 */
export async function powerLoss(run: Run, at = run.cluster.datacenters): Promise<void> {
  const { cluster } = run;
  await run.fault(
    at.length === cluster.datacenters.length
      ? "power loss everywhere"
      : "power loss of a datacenter",
    at,
    async () => {
      const servers = postgresServers(run, at);
      await Promise.all([
        ...at.map((datacenter) => cluster.kill(datacenter)),
        ...servers.map((server) => server.kill()),
      ]);
      run.count("power losses");
      for (const { data } of servers) run.count("writes to the WAL undone", undoUnsyncedWal(data));
      await Promise.all(servers.map((server) => server.restart()));
      for (const datacenter of at) {
        const bytes = truncateToSynced(redisFolder(run, datacenter));
        run.count("bytes truncated", bytes);
        if (bytes > 0) run.count("logs truncated");
      }
      await restartAll(run, at);
    },
  );
  await readyAgain(run, at);
}

/** Kills the store of each datacenter, whichever it is, and restarts it after `ms`. */
export async function storeDown(run: Run, at: readonly number[], ms: number): Promise<void> {
  const servers = postgresServers(run, at);
  if (servers.length === 0) return down(run, "Redis killed", at, ms, "redis");
  await run.fault("PostgreSQL killed", at, async () => {
    await Promise.all(servers.map((server) => server.kill()));
    await sleep(ms);
    await Promise.all(servers.map((server) => server.restart()));
  });
  await readyAgain(run, at);
}

function postgresServers({ cluster }: Run, at: readonly number[]) {
  return at
    .flatMap((datacenter) => cluster.stores.databaseOf(datacenter)?.nodes ?? [])
    .map(({ server }) => server);
}

/** A torn write at the end of a log was never acknowledged, and Redis drops it. */
export async function restartAll({ cluster }: Run, at = cluster.datacenters): Promise<void> {
  for (const datacenter of at) cluster.start(datacenter, "redis");
  await sleep(500);
  for (const datacenter of at) cluster.start(datacenter);
}

export function redisFolder({ cluster }: Run, datacenter: number): string {
  return join(cluster.place(datacenter).folder, "redis");
}

/**
 * Waits until the server responds at all, so that a later "not ready" does not just mean that it is
 * still starting.
 */
export async function untilResponding({ cluster }: Run, datacenter: number): Promise<void> {
  await eventually(`the server of dc-${datacenter} responds`, 30_000, async () => {
    return (await cluster.api(datacenter).request("GET", "/healthz")).status === 200;
  });
}

export async function readyAgain(
  run: Run,
  at: readonly number[] = run.cluster.datacenters,
): Promise<void> {
  run.most("largest wait until ready, ms", Math.round(await run.cluster.untilReady(40_000, at)));
}

/** SIGSTOP, and SIGCONT after `ms`. */
export async function paused(
  run: Run,
  name: string,
  at: readonly number[],
  ms: number,
  ...which: Target[]
): Promise<void> {
  await run.fault(name, at, async () => {
    for (const datacenter of at) run.cluster.pause(datacenter, ...which);
    await sleep(ms);
    for (const datacenter of at) run.cluster.resume(datacenter, ...which);
  });
}

/** Partitions the network between the two sides, in both directions. */
export function split(run: Run, side: readonly number[], how: "silent" | "refused"): void {
  for (const a of side) {
    for (const b of run.cluster.datacenters.filter((each) => !side.includes(each))) {
      run.cluster.links.partition(a, b, how);
      run.cluster.links.partition(b, a, how);
    }
  }
}

export async function cutLinks(
  cluster: TortureCluster,
  links: readonly Link[],
  ms: number,
): Promise<void> {
  for (const [from, to] of links) cluster.links.partition(from, to);
  await sleep(ms);
  cluster.links.heal();
}

/**
 * Stops the datacenter's store for `operationMs` at a time, with a moment in between to serve what
 * has queued up.
 */
export async function slowStore(
  cluster: TortureCluster,
  datacenter: number,
  ms: number,
  operationMs: number,
): Promise<void> {
  const proxy = cluster.stores.databaseOf(datacenter)?.proxy;
  for (let leftMs = ms; leftMs > 0; leftMs -= operationMs) {
    if (proxy === undefined) cluster.pause(datacenter, "redis");
    else proxy.silence();
    await sleep(Math.min(operationMs, leftMs));
    if (proxy === undefined) cluster.resume(datacenter, "redis");
    else proxy.heal();
    await sleep(5);
  }
}
