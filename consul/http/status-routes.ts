/** The routes that Consul's clients call when they start, and those for probes and Prometheus. */
import type { FastifyInstance, FastifyRequest } from "fastify";
import type { Registry } from "prom-client";
import { checkMayScrape } from "../../server/access/tokens.ts";
import { AUDIT_STALLED, type AuditLog } from "../../server/telemetry/audit-log.ts";
import { checkDatacenter, parametersOf, type RouteDeps, sendJson } from "./request.ts";

export function addStatusRoutes(
  app: FastifyInstance,
  { changes, datacenter, node }: RouteDeps,
  registry: Registry,
  auditLog: AuditLog | undefined,
): void {
  const inDatacenter = {
    onRequest: async (request: FastifyRequest) =>
      checkDatacenter(parametersOf(request), datacenter),
  };
  // Clients take a leader as the sign of a quorum.
  app.get("/v1/status/leader", inDatacenter, ({ host }, reply) =>
    sendJson(reply, changes.isFresh() ? host : ""),
  );
  app.get("/v1/status/peers", inDatacenter, ({ host }, reply) => sendJson(reply, [host]));
  app.get("/v1/catalog/datacenters", (_request, reply) => sendJson(reply, [datacenter]));
  app.get("/v1/agent/self", { config: { scope: "read" } }, ({ socket }, reply) =>
    sendJson(reply, {
      Config: { Datacenter: datacenter, NodeName: node },
      Member: { Name: node, Addr: socket.localAddress },
    }),
  );
  // These two have the bodies of a server's, so that `epoxy health` can probe a gateway.
  app.get("/healthz", async () => ({ status: "ok" }));
  app.get("/readyz", async (_request, reply) => {
    if (auditLog?.isStalled?.())
      return reply.code(503).send({ ready: false, error: { message: AUDIT_STALLED } });
    const error = {
      message: "the gateway reaches no datacenter that has a quorum: see its log, and epoxy status",
    };
    return changes.isFresh() ? { ready: true } : reply.code(503).send({ ready: false, error });
  });
  app.get("/metrics", { config: { scope: "read" } }, async ({ permissions }, reply) => {
    checkMayScrape(permissions);
    return reply.type(registry.contentType).send(await registry.metrics());
  });
}
