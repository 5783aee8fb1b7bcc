/** Real Consul gateways as simulated processes, which can be paused and killed. */
import type { Duplex } from "node:stream";
import { buildGateway } from "../../../../consul/gateway.ts";
import type { Rng } from "../../../../sim/random.ts";
import { pause, type World } from "../../../../sim/world.ts";
import type { EdgeOptions, Gateways } from "../stack.ts";
import type { Access } from "./access.ts";
import { createAgent } from "./agent.ts";
import { createRuntime } from "./runtime.ts";
import { createLog, type Servers } from "./servers.ts";
import { createConnection } from "./socket.ts";

/**
 * @param rng the same generator in every call. Two forks with one name yield the same numbers, so
 *   later gateways would repeat the idempotency keys of earlier ones
 * @param endpoints those of each gateway
 */
export async function startGateways(
  world: World,
  rng: Rng,
  servers: Servers,
  endpoints: readonly string[][],
  access?: Access,
  options: readonly EdgeOptions[] = [],
): Promise<Gateways> {
  const start = (gateway: number) =>
    servers.inRealTime(() =>
      startProcess(
        world,
        servers,
        { endpoints: endpoints[gateway], ...options[gateway] },
        rng.fork(rng.id()),
        access,
      ),
    );
  const hosts = endpoints.map((_, gateway) => `gateway-${gateway}`);
  const processes = await Promise.all(hosts.map((_, gateway) => start(gateway)));
  const agent = createAgent(createRuntime(world, rng), {
    setup: () => ({ ms: 1, dropsIdle: false }),
    connect: (host) => processes[hosts.indexOf(host)].accept(),
  });
  const token = access && { "x-consul-token": access.tokenOf("consul-client") };
  return {
    urls: hosts.map((host) => `http://${host}`),
    agent: {
      ...agent,
      dispatch: (request, progress) =>
        agent.dispatch({ ...request, headers: { ...request.headers, ...token } }, progress),
    },
    pause: (gateway, ms) => processes[gateway].pause(ms),
    async crash(gateway, ms) {
      processes[gateway].kill();
      await pause(world, ms);
      processes[gateway] = await start(gateway);
    },
    async stop() {
      for (const process of processes) process.kill();
    },
  };
}

async function startProcess(
  world: World,
  servers: Servers,
  client: EdgeOptions & { readonly endpoints: string[] },
  rng: Rng,
  access?: Access,
) {
  const sockets = new Set<Duplex>();
  let isAlive = true;
  let pausedUntilMs = 0;
  const pausedMs = () => Math.max(0, pausedUntilMs - world.schedule.nowMs());
  const own = (socket: Duplex | null) => {
    if (socket !== null) sockets.add(socket.once("close", () => sockets.delete(socket)));
    return socket;
  };
  const runtime = createRuntime(world, rng, { pausedMs, isAlive: () => isAlive });
  const agent = createAgent(runtime, {
    setup: servers.setup,
    connect: (host) => (isAlive ? own(servers.connect(host, pausedMs)) : null),
  });
  const { app } = buildGateway(
    {
      client: { ...client, token: access?.tokenOf("gateway") },
      auditLog: access?.auditLog,
      log: createLog(world, "a gateway"),
      datacenter: "dc1",
      node: "sim",
    },
    { agent, runtime },
  );
  await app.ready();
  return {
    accept(): Duplex | null {
      if (!isAlive) return null;
      const { client, server } = createConnection(world, { oneWayMs: 1, serverPausedMs: pausedMs });
      app.server.emit("connection", own(server));
      return client;
    },
    pause(ms: number): Promise<void> {
      pausedUntilMs = world.schedule.nowMs() + ms;
      return pause(world, ms);
    },
    kill(): void {
      isAlive = false;
      for (const socket of sockets) socket.destroy();
    },
  };
}
