/** CORS: the origins whose pages may use the API from a browser, beside its own. */
import type { FastifyInstance } from "fastify";
import type { Live } from "./live.ts";

/** In lower case: an origin such as `https://app.example`, a wildcard such as `https://*.example.org`, or `*` for all. */
export type Origins = Live<readonly string[]>;

/** Browsers take no more than two hours. */
const PREFLIGHT_SECONDS = 7_200;

export function isAllowedOrigin(origins: Origins, origin: string | undefined): boolean {
  return origin !== undefined && origins.now().some((allowed) => matches(allowed, origin.toLowerCase()));
}

/** A wildcard matches subdomains at any depth, with the same scheme and port, and not the domain itself. */
function matches(allowed: string, origin: string): boolean {
  if (allowed === "*" || allowed === origin) return true;
  const [before = "", after] = allowed.split("*");
  if (after === undefined || !origin.startsWith(before) || !origin.endsWith(after)) return false;
  return /^[a-z0-9_-]+(\.[a-z0-9_-]+)*$/.test(origin.slice(before.length, -after.length));
}

/** Call it before any hook that may refuse a request: a page cannot read a refusal without these headers either. */
export function addOrigins(app: FastifyInstance, origins: Origins): void {
  app.addHook("onRequest", async ({ method, headers }, reply) => {
    if (!isAllowedOrigin(origins, headers.origin)) return undefined;
    // The star means every header, since no request has cookies here.
    reply.headers({ "access-control-allow-origin": headers.origin, "access-control-expose-headers": "*" });
    const wanted = headers["access-control-request-method"];
    if (method !== "OPTIONS" || wanted === undefined) return undefined;
    // A browser asks first. That request has no token. The server ignores headers that it does not know, so a page may send any.
    return reply
      .headers({
        "access-control-allow-methods": "GET, HEAD, POST, PUT, PATCH, DELETE",
        "access-control-allow-headers": headers["access-control-request-headers"] ?? "",
        "access-control-max-age": PREFLIGHT_SECONDS,
      })
      .code(204)
      .send();
  });
}
