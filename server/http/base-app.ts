/**
 * What the three Fastify applications have in common: the public API, the peers' port and a
 * worker's metrics.
 */

import type { ServerOptions } from "node:http";
import type { Server } from "node:https";
import {
  type FastifyBaseLogger,
  type FastifyInstance,
  type FastifyServerOptions,
  fastify,
  LogController,
} from "fastify";
import { EpoxyError } from "../../protocol/errors.ts";
import type { Tls } from "../access/certificates.ts";
import type { Guard } from "../access/guards.ts";
import type { Live } from "../access/live.ts";
import { type Audit, addAudit } from "./audit.ts";
import { asEpoxyError, handleClientError, sendError } from "./errors.ts";
import { API_CLIENTS, addTls, type ClientPolicy, httpsOptions } from "./tls.ts";

/** Caches store some responses by default, and a cached read would be stale. */
export const NO_STORE = { "cache-control": "no-store" };

/**
 * Sets `NO_STORE` on every response. A route can override it. It must precede any guard that may
 * refuse a request.
 */
export const forbidCaching: Guard = (_request, reply) => void reply.headers(NO_STORE);

type BaseDeps = {
  readonly log: FastifyBaseLogger;
  /** The timeout for receiving a complete request. */
  readonly requestTimeoutMs: number;
};

type OwnOptions = FastifyServerOptions<Server> & {
  readonly http?: ServerOptions;
  readonly clients?: ClientPolicy;
  readonly audit?: Audit | undefined;
};

/**
 * @param tls null: plain HTTP. A reload can replace the certificates, but cannot turn TLS or mutual
 *   TLS on or off.
 */
export function createApp(
  deps: BaseDeps,
  tls: Live<Tls | null>,
  { clients = API_CLIENTS, audit, ...own }: OwnOptions,
): FastifyInstance {
  const first = tls.now();
  // Fastify ignores `http` when it gets `https`.
  const https = first === null ? null : { ...own.http, ...httpsOptions(first) };
  const app: FastifyInstance = fastify({ ...baseOptions(deps), ...own, https });
  if (audit !== undefined) addAudit(app, audit);
  addTls(app, tls, clients);
  return app;
}

function baseOptions({ log, requestTimeoutMs }: BaseDeps) {
  return {
    loggerInstance: log,
    logController: new LogController({ disableRequestLogging: true }),
    childLoggerFactory: (logger) => logger,
    requestTimeout: requestTimeoutMs,
    clientErrorHandler: handleClientError,
    frameworkErrors: (error, { server, raw }, reply) => {
      // Fastify calls no hook for these errors.
      if (server.rejectUntrusted(raw.socket)) return void raw.resume();
      void sendError(
        reply.headers(NO_STORE),
        asEpoxyError(error) ?? new EpoxyError("badRequest", "the URL is not well-formed"),
      );
    },
  } satisfies FastifyServerOptions;
}

/**
 * A request of HTTP/1.1 has exactly one Host header (RFC 9112, section 3.2). A proxy may have
 * looked at another one than this server.
 */
export const requireOneHost: Guard = ({ raw: { httpVersion, rawHeaders } }) => {
  let hosts = 0;
  for (let i = 0; i < rawHeaders.length; i += 2)
    if (rawHeaders[i]?.length === 4 && rawHeaders[i]?.toLowerCase() === "host") hosts++;
  if (hosts === 1 || (hosts === 0 && httpVersion === "1.0")) return;
  throw new EpoxyError("badRequest", `a request must have one Host header, not ${hosts}`);
};
