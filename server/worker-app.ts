/**
 * A worker's health and metrics over HTTP. It does not listen by itself: run-worker.ts does, and
 * tests inject requests.
 */

import type { FastifyInstance } from "fastify";
import type { Tls } from "./access/certificates.ts";
import { addGuards } from "./access/guards.ts";
import { refuseOtherSites } from "./access/hosts.ts";
import { type Live, live } from "./access/live.ts";
import { requireToken } from "./access/tokens.ts";
import type { AppDeps } from "./http/app-deps.ts";
import { createApp, forbidCaching, requireOneHost } from "./http/base-app.ts";
import { createErrorHandler, refuseUnknownRoutes } from "./http/errors.ts";
import { addHealthRoutes, type HealthDeps } from "./routes/health.ts";

export function buildWorkerApp(
  deps: HealthDeps &
    Pick<
      AppDeps,
      "log" | "random" | "tokens" | "checkJwt" | "allowedOrigins" | "hosts" | "requestTimeoutMs"
    >,
  tls: Live<Tls | null> = live(null),
): FastifyInstance {
  const app = createApp(deps, tls, { forceCloseConnections: true });
  app.setErrorHandler(createErrorHandler(deps));
  addGuards(app, [
    forbidCaching,
    requireOneHost,
    refuseUnknownRoutes(app),
    requireToken(app, deps.tokens, deps.checkJwt),
    refuseOtherSites(deps),
  ]);
  addHealthRoutes(app, deps);
  return app;
}
