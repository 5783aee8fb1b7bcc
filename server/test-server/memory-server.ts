/**
 * A cluster of one datacenter in this thread: the real replica and routes on the memory store.
 */
import type { AddressInfo } from "node:net";
import type { FastifyInstance } from "fastify";
import { createParts } from "../../proposals/parts.ts";
import { type Clock, type Peers, PeerUnreachable, type Ports } from "../../proposals/ports.ts";
import { createReplica, type ReplicaOptions } from "../../proposals/replica.ts";
import { defaultFormats } from "../../protocol/format.ts";
import { defaultLimits } from "../../protocol/limits.ts";
import { createMemoryDisk, openMemoryStore } from "../../store/memory.ts";
import { buildApp } from "../app.ts";
import { buildName } from "../build-name.ts";
import { systemClock, systemRandom } from "../clock.ts";
import { listen } from "../http/listen.ts";
import { createLogger } from "../telemetry/log.ts";
import { advanceTime } from "./advance-time.ts";
import { noMeter, refuseMembershipChange, standaloneDeps } from "./app-deps.ts";
import { createResponseLoss } from "./lost-responses.ts";
import type { Control } from "./messages.ts";
import { withSchemaCache } from "./schema-cache.ts";

/** The controls take what a test or an HTTP request has sent, and validate it. */
export type MemoryServer = Readonly<Record<Control, (options: unknown) => Promise<void>>> & {
  readonly url: string;
  close(): Promise<void>;
};
type Options = {
  /** 0 picks a free port. */
  readonly port?: number;
  readonly clock?: Clock;
};

/** The server has no tokens, so it must not be reachable from other machines. */
const HOST = "127.0.0.1";
const ROUTES: Readonly<Record<Control, string>> = {
  advanceTime: "/testing/advance-time",
  loseNextResponse: "/testing/lose-next-response",
};

/** It never reports a busy CPU, so a server sheds no load because of other tests. */
const unloadedClock: Clock = { ...systemClock, busyShare: () => 0 };
const log = createLogger({ level: "error" }, process.stderr);
const noPeer = () => Promise.reject(new PeerUnreachable("a test server has no peers"));
const peers: Peers = { request: noPeer, requestUrl: noPeer, setAddresses: () => {} };
const workflows: Ports["workflows"] = {
  beginLearning: refuseMembershipChange,
  abortLearning: refuseMembershipChange,
  replicaStatusChanged: refuseMembershipChange,
  coordinatorUpdate: refuseMembershipChange,
};

/** @throws ListenError */
export async function startMemoryServer({
  port = 0,
  clock = unloadedClock,
}: Options = {}): Promise<MemoryServer> {
  const store = openMemoryStore({ disk: createMemoryDisk(), processId: "test" });
  const ports: Ports = {
    limits: defaultLimits,
    formats: defaultFormats,
    store,
    peers,
    clock,
    random: systemRandom,
    workflows,
    log,
    meter: noMeter,
  };
  const options: ReplicaOptions = { build: buildName(), processName: "test server", loops: "all" };
  const parts = createParts(ports, options);
  const replica = createReplica(ports, options, parts);
  const loss = createResponseLoss(replica);
  const controls: Pick<MemoryServer, Control> = {
    advanceTime: (given) => advanceTime(parts.leases, given),
    loseNextResponse: async (given) => loss.add(given),
  };

  // The URL is known only once the port is open.
  const datacenter = { name: "dc-1", cluster: "test", apiUrl: "" };
  const { build } = options;
  const app = withSchemaCache(
    buildApp(standaloneDeps({ build, replica: loss.replica, store, clock, log, datacenter })),
  );
  addControlRoutes(app, controls);
  const close = async () => {
    await closeAtOnce(app);
    await replica.stop();
  };
  try {
    await replica.start();
    await listen(app, { host: HOST, port }, "the API");
    const url = `http://${HOST}:${(app.server.address() as AddressInfo).port}`;
    datacenter.apiUrl = url;
    const { name, cluster } = datacenter;
    await replica.bootstrap({
      clusterName: cluster,
      name,
      peerUrl: url,
      apiUrl: url,
      purgeTombstones: true,
    });
    // Otherwise the replica would become ready only at its next heartbeat.
    await replica.refresh();
    return { url, ...controls, close };
  } catch (error) {
    await close();
    throw error;
  }
}

/** For tests in other languages. No other server has these routes, so OpenAPI omits them. */
function addControlRoutes(app: FastifyInstance, controls: Pick<MemoryServer, Control>): void {
  for (const control of Object.keys(ROUTES) as Control[])
    app.post(ROUTES[control], { schema: { hide: true } }, async ({ body = {} }, reply) => {
      await controls[control](body);
      return reply.code(204).send();
    });
}

/** Resets the connections first, because Fastify would wait for a watch or a browser tab. */
export function closeAtOnce(app: FastifyInstance): Promise<void> {
  app.server.on("connection", (socket) => socket.destroy()).closeAllConnections();
  return app.close();
}
