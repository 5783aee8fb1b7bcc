/** The gateway's Prometheus metrics. */
import type { FastifyInstance } from "fastify";
import { Counter, Histogram, Registry } from "prom-client";
import { addGauges } from "../../server/telemetry/gauge.ts";
import type { LockIndex } from "../cluster/lock-index.ts";
import { parametersOf, type RouteDeps } from "./request.ts";

type Sources = Pick<RouteDeps, "changes" | "queries"> & { readonly index: LockIndex };

export function addMetrics(
  app: FastifyInstance,
  { changes, queries, index }: Sources,
): { registry: Registry; onFence: () => void } {
  const registry = new Registry();
  const registers = [registry];
  const requests = new Counter({
    name: "epoxy_consul_requests_total",
    help: "Responses of the Consul gateway",
    labelNames: ["method", "route", "status"],
    registers,
  });
  const durations = new Histogram({
    name: "epoxy_consul_request_duration_seconds",
    help: "The duration of requests, apart from blocking queries",
    labelNames: ["method", "route"],
    registers,
  });
  const fences = new Counter({
    name: "epoxy_consul_fences_total",
    help: "Prefix reads that wrote a fence, because their keys changed",
    registers,
  });
  addGauges(registry, [
    {
      name: "epoxy_consul_blocked_queries",
      help: "Queries that wait for a change at this gateway",
      read: queries.blocked,
    },
    {
      name: "epoxy_consul_sessions",
      help: "Sessions in the cluster",
      read: () => index.sessions.size,
    },
    {
      name: "epoxy_consul_watch_age_seconds",
      help: "How stale the gateway's watch may be",
      read: () => changes.ageMs() / 1_000,
    },
  ]);
  app.addHook("onResponse", (request, { statusCode: status, elapsedTime }, done) => {
    const labels = { method: request.method, route: request.routeOptions.url ?? "other" };
    requests.inc({ ...labels, status });
    if (!parametersOf(request).has("index")) durations.observe(labels, elapsedTime / 1_000);
    done();
  });
  return { registry, onFence: () => fences.inc() };
}
