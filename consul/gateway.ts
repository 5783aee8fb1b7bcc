/** Builds a gateway for Consul's API from its parts, over a given transport and clock. */
import type { FastifyBaseLogger, FastifyInstance } from "fastify";
import type { Registry } from "prom-client";
import type { ClientOptions, Credential } from "../epoxy-client/src/client.ts";
import type { Ports } from "../epoxy-client/src/transport/http.ts";
import type { Tls } from "../server/access/certificates.ts";
import { type Live, live } from "../server/access/live.ts";
import { createApp } from "../server/http/base-app.ts";
import { addBodyDrain } from "../server/http/leftover-bodies.ts";
import { REQUEST_TIMEOUT_MS } from "../server/http/listen.ts";
import { API_CLIENTS } from "../server/http/tls.ts";
import type { AuditLog } from "../server/telemetry/audit-log.ts";
import { createChanges } from "./cluster/changes.ts";
import { connectToEpoxy } from "./cluster/epoxy.ts";
import { createLockIndex } from "./cluster/lock-index.ts";
import { createQueries } from "./cluster/queries.ts";
import { createReads } from "./cluster/reads.ts";
import { createReaper } from "./cluster/reaper.ts";
import { createSessions } from "./cluster/sessions.ts";
import { createSnapshots } from "./cluster/snapshots.ts";
import { createTokenCache } from "./http/access.ts";
import { describeRequest } from "./http/audit.ts";
import { sendError } from "./http/errors.ts";
import { type Anonymous, createAuthenticator, guardRequests } from "./http/guards.ts";
import { addKvRoutes } from "./http/kv-routes.ts";
import { addMetrics } from "./http/metrics.ts";
import type { RouteDeps } from "./http/request.ts";
import { addSessionRoutes } from "./http/session-routes.ts";
import { addStatusRoutes } from "./http/status-routes.ts";
import { type Capacity, DEFAULT_CAPACITY } from "./rules/limits.ts";

/** For the routes that carry no value. It also bounds the record of a session. */
const BODY_BYTES_MAX = 4_096;
/**
 * Longer than the longest blocking query, and than the 120 s for which Consul keeps a connection.
 */
const IDLE_TIMEOUT_MS = 660_000;

export type GatewayOptions = Pick<RouteDeps, "datacenter" | "node"> & {
  readonly client: ClientOptions<Credential>;
  readonly log: FastifyBaseLogger;
  readonly auditLog?: AuditLog | undefined;
  readonly tls?: Live<Tls | null>;
  readonly anonymous?: Anonymous;
  readonly capacity?: Capacity;
};
export type Gateway = {
  /** The watch and the reaper start when it is ready, and stop when it is closed. */
  readonly app: FastifyInstance;
  readonly registry: Registry;
  /** Aborted once it can serve nothing, because another cluster has replaced its own. */
  readonly replaced: AbortSignal;
};

export function buildGateway(options: GatewayOptions, ports: Ports): Gateway {
  const {
    log,
    datacenter,
    node,
    tls = live(null),
    anonymous = "local",
    capacity = DEFAULT_CAPACITY,
  } = options;
  const clients = { ...API_CLIENTS, caSetting: "--tls-ca" };
  const app = createApp({ log, requestTimeoutMs: REQUEST_TIMEOUT_MS }, tls, {
    clients,
    audit: options.auditLog && { log: options.auditLog, describe: describeRequest },
    bodyLimit: BODY_BYTES_MAX,
    connectionTimeout: IDLE_TIMEOUT_MS,
    keepAliveTimeout: IDLE_TIMEOUT_MS,
    return503OnClosing: false,
  });
  const epoxy = connectToEpoxy(options.client, ports, log);
  const changes = createChanges(epoxy, log);
  const index = createLockIndex(epoxy, changes);
  const reaper = createReaper(epoxy, changes, index, log);
  const queries = createQueries(epoxy, changes, capacity.blockedQueries, log);
  const { registry, onFence } = addMetrics(app, { changes, queries, index });
  const deps: RouteDeps = {
    epoxy,
    changes,
    queries,
    datacenter,
    node,
    sessions: createSessions({ epoxy, changes, index, reaper, log }, capacity.sessions),
    ...createReads(epoxy, changes, index, createSnapshots(epoxy, changes, onFence)),
    authenticate: createAuthenticator(app, createTokenCache(epoxy, changes), anonymous),
  };

  app.removeAllContentTypeParsers();
  app.addContentTypeParser("*", { parseAs: "buffer" }, (_request, body, done) => done(null, body));
  app.setErrorHandler(sendError);
  addBodyDrain(app);
  guardRequests(app, deps);
  addKvRoutes(app, deps);
  addSessionRoutes(app, deps);
  addStatusRoutes(app, deps, registry, options.auditLog);
  app.addHook("onReady", async () => void Promise.all([changes.run(), reaper.run()]));
  app.addHook("preClose", async () => queries.drain());
  app.addHook("onClose", () => epoxy.client.close());
  return { app, registry, replaced: epoxy.quorum.replaced };
}
