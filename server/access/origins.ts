/** CORS: the origins whose pages may use the API from a browser, beside its own. */

import cors from "@fastify/cors";
import type { FastifyInstance } from "fastify";
import type { Guard } from "./guards.ts";
import type { Live } from "./live.ts";

/**
 * In lower case: an origin such as `https://app.example`, a wildcard such as
 * `https://*.example.org`, or `*` for all.
 */
export type Origins = Live<readonly string[]>;

export function isAllowedOrigin(origins: Origins, origin: string | undefined): boolean {
  return (
    origin !== undefined && origins.now().some((allowed) => matches(allowed, origin.toLowerCase()))
  );
}

/**
 * A wildcard matches subdomains at any depth, with the same scheme and port, and not the domain
 * itself.
 */
function matches(allowed: string, origin: string): boolean {
  if (allowed === "*" || allowed === origin) return true;
  const [before = "", after] = allowed.split("*");
  if (after === undefined || !origin.startsWith(before) || !origin.endsWith(after)) return false;
  return /^[a-z0-9_-]+(\.[a-z0-9_-]+)*$/.test(origin.slice(before.length, -after.length));
}

/**
 * Call it before adding any guard that may refuse a request: a page cannot read a refusal without
 * these headers either.
 */
export function addOrigins(app: FastifyInstance, origins: Origins): void {
  // Without `allowedHeaders` a page may send any header. The server ignores those that it does not
  // know.
  app.register(cors, {
    origin: (origin, done) => done(null, isAllowedOrigin(origins, origin)),
    methods: ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE"],
    // The wildcard covers every header, because the API uses no cookies.
    exposedHeaders: "*",
    // Chromium caches a preflight for at most two hours.
    maxAge: 7_200,
    // The plugin would respond to every OPTIONS request. One that is not a preflight must get the
    // API's usual 404 or 405.
    strictPreflight: false,
    preflightContinue: true,
  });
}

/** A preflight carries no token, so it ends here. */
export function acceptPreflights(origins: Origins): Guard {
  return ({ method, headers }, reply) => {
    const isPreflight =
      method === "OPTIONS" && headers["access-control-request-method"] !== undefined;
    return isPreflight && isAllowedOrigin(origins, headers.origin)
      ? reply.code(204).send()
      : undefined;
  };
}
