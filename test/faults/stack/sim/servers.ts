/** The real routes in front of each simulated server process. */

import type { Duplex } from "node:stream";
import type { FastifyBaseLogger, FastifyInstance } from "fastify";
import { Secret } from "../../../../server/access/secret.ts";
import { buildApp } from "../../../../server/app.ts";
import type { Cluster } from "../../../../sim/cluster.ts";
import { type Process, pausedMs, running } from "../../../../sim/datacenter.ts";
import { violate, type World } from "../../../../sim/world.ts";
import { fakeDeps } from "../../../server/fake-replica.ts";
import type { Access } from "./access.ts";
import type { Listeners } from "./agent.ts";
import { createConnection } from "./socket.ts";

/** The proofs for the hand-over of locks need one. */
const peerSecrets = [new Secret("the secret of the simulated datacenters")];

export type Servers = Pick<Listeners, "setup"> & {
  /**
   * @param latencyMs one way. By default, each datacenter has a random one
   * @param only the server to connect to. By default, a random one of the datacenter
   */
  connect(
    host: string,
    clientPausedMs?: () => number,
    latencyMs?: number,
    only?: Process,
  ): Duplex | null;
  slowConnects(datacenter: number, connectMs: number | null): void;
  /** Whether a process has started or died since the last `update`, or a task waits for it. */
  isOutdated(): boolean;
  /**
   * Builds the routes of new processes, and resets the connections of dead ones. It takes real
   * time, so virtual time must wait for it.
   */
  update(): Promise<void>;
  /** Runs the task in the next `update`, while virtual time stands still. */
  inRealTime<T>(task: () => Promise<T>): Promise<T>;
  openConnections(): number;
};
type Served = { readonly app: FastifyInstance; readonly sockets: Set<Duplex> };

export function createServers(world: World, cluster: () => Cluster, access?: Access): Servers {
  const rng = world.rng.fork("servers");
  const served = new Map<Process, Served>();
  const tasks: (() => Promise<void>)[] = [];
  const slow = new Map<number, number | null>();
  const oneWayMs = Array.from({ length: 16 }, () => rng.pick([1, 1, 5, 40, 150]));
  const numberOf = (host: string) => Number(/\d+/.exec(host)?.[0]);
  const isNew = (process: Process) =>
    process.alive && process.role === "server" && !served.has(process);
  return {
    slowConnects: (datacenter, connectMs) => void slow.set(datacenter, connectMs),
    setup(host) {
      const connectMs = slow.get(numberOf(host)) ?? null;
      return {
        ms: connectMs ?? 2 * (oneWayMs[numberOf(host)] as number),
        dropsIdle: connectMs !== null,
      };
    },
    connect(
      host,
      clientPausedMs,
      latencyMs = oneWayMs[numberOf(host)] as number,
      only = undefined,
    ) {
      const datacenter = cluster().datacenters[numberOf(host) - 1];
      const processes =
        datacenter === undefined
          ? []
          : running(datacenter).filter(
              (process) => served.has(process) && process === (only ?? process),
            );
      if (processes.length === 0) return null;
      const process = rng.pick(processes);
      const { app, sockets } = served.get(process) as Served;
      const path = {
        oneWayMs: latencyMs,
        serverPausedMs: () => pausedMs(process, world.schedule.nowMs()),
      };
      const { client, server } = createConnection(world, { ...path, clientPausedMs });
      world.trace.mix("connect", process.datacenter.number, sockets.size);
      sockets.add(server.once("close", () => sockets.delete(server)));
      app.server.emit("connection", server);
      return client;
    },
    isOutdated() {
      for (const process of served.keys()) if (!process.alive) return true;
      return (
        tasks.length > 0 ||
        cluster().datacenters.some((datacenter) => datacenter.processes.some(isNew))
      );
    },
    async update() {
      for (const [process, { sockets }] of served) {
        if (process.alive) continue;
        served.delete(process);
        for (const socket of sockets) socket.destroy();
      }
      for (const process of cluster().datacenters.flatMap((datacenter) =>
        datacenter.processes.filter(isNew),
      ))
        served.set(process, { app: await buildRoutes(world, process, access), sockets: new Set() });
      for (const task of tasks.splice(0)) await task();
    },
    inRealTime: (task) => new Promise((resolve) => tasks.push(() => task().then(resolve))),
    openConnections: () => [...served.values()].reduce((sum, { sockets }) => sum + sockets.size, 0),
  };
}

/** A log in which every error is a violation, and so is an impossible slow request. */
export function createLog(world: World, name: string): FastifyBaseLogger {
  const error = (fields: object, message: string) =>
    violate(world, "crash", `${name} logged an error: ${message} ${JSON.stringify(fields)}`);
  const warn = (fields: object, message: string) => {
    if (message === "a slow request" && !isPlausible(fields))
      violate(world, "stack", `${name} logged an impossible request: ${JSON.stringify(fields)}`);
  };
  const log = Object.assign(Object.create(fakeDeps().log), { error, warn, child: () => log });
  return log;
}

/** No time counts twice, and a wait for a dependency names it. Each field is rounded by itself. */
function isPlausible(line): boolean {
  const { queueMs = 0, storeMs = 0, quorumMs = 0, dependenciesMs = 0, lockMs = 0 } = line;
  const sumMs = queueMs + storeMs + quorumMs + dependenciesMs + lockMs;
  return sumMs <= line.ms + 3 && (dependenciesMs === 0 || line.dependency !== undefined);
}

async function buildRoutes(
  world: World,
  { name, datacenter, replica, store, clock }: Process,
  access?: Access,
): Promise<FastifyInstance> {
  const usual = fakeDeps({ tokens: access?.tokens, auditLog: access?.auditLog, peerSecrets });
  const log = createLog(world, name);
  const hosts = { names: [new URL(datacenter.apiUrl).host], takesOthers: false };
  const { limits, formats } = world;
  const app = buildApp({
    ...usual,
    limits,
    formats,
    replica,
    store,
    clock,
    log,
    hosts,
    random: world.rng.fork(`routes of ${name}`),
  });
  await app.ready();
  return app;
}
