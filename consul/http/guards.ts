/** What a request passes before its body is read. */
import type { FastifyInstance, FastifyRequest } from "fastify";
import { addGuards, type Guard } from "../../server/access/guards.ts";
import { refuseOtherSites } from "../../server/access/hosts.ts";
import { live } from "../../server/access/live.ts";
import { checkScope, hasPermission, withoutAttributes } from "../../server/access/tokens.ts";
import { forbidCaching } from "../../server/http/base-app.ts";
import { boundPipelining } from "../../server/http/pipelining.ts";
import { checkTenancy } from "../rules/bodies.ts";
import { IN_FLIGHT_MAX } from "../rules/limits.ts";
import { quoteStart, Refusal } from "../rules/refusal.ts";
import type { LookUpToken } from "./access.ts";
import { checkDatacenter, onEnd, parametersOf, type RouteDeps } from "./request.ts";

/**
 * Whom the gateway serves if the cluster has no tokens. `local` also checks the host name, against
 * DNS rebinding.
 */
export type Anonymous = "local" | "anyone" | "nobody";

export function createAuthenticator(
  { log }: FastifyInstance,
  lookUp: LookUpToken,
  anonymous: Anonymous,
): RouteDeps["authenticate"] {
  const hosts = { names: [], takesOthers: anonymous === "anyone" };
  const checkSite = refuseOtherSites({
    hosts,
    tokens: live([]),
    allowedOrigins: live([]),
    log: log.child({}, { level: "silent" }),
  });
  return async (request, reply) => {
    const permissions = await lookUp(tokenOf(request));
    if (permissions === null)
      throw new Refusal(
        403,
        "ACL not found: give one of Epoxy's API tokens in X-Consul-Token, or a JWT that has not expired",
      );
    // A cluster without tokens takes any text for an administrator's token.
    if (!hasPermission(permissions, "admin", "") || (await lookUp(null)) === null)
      return permissions;
    if (anonymous === "nobody")
      throw new Refusal(
        403,
        "Permission denied: the cluster has no API tokens. Configure them, or start the gateway with --insecure",
      );
    try {
      checkSite(request, reply, request.routeOptions.config);
    } catch {
      throw new Refusal(
        403,
        "Permission denied: a request from a web page, or for a public host name, needs a cluster with API tokens",
      );
    }
    return permissions;
  };
}

function tokenOf(request: FastifyRequest): string | null {
  const { "x-consul-token": header, authorization = "" } = request.headers;
  return (
    parametersOf(request).get("token") ||
    header?.toString() ||
    (/^Bearer (\S+)$/i.exec(withoutAttributes(authorization))?.[1] ?? null)
  );
}

/**
 * Both APIs have `/v1/kv/`, so a write of Epoxy's client would be applied here without its
 * conditions.
 */
const refuseNativeClients: Guard = ({ headers, url }, reply) => {
  if (headers["epoxy-timeout-ms"] === undefined || !url.startsWith("/v1/")) return;
  const message =
    "this is a Consul gateway: use the client API of a datacenter, which has port 7110 by default";
  return reply.code(400).send({ error: { code: "badRequest", message } });
};

export function guardRequests(
  app: FastifyInstance,
  { authenticate, datacenter, epoxy, queries }: RouteDeps,
): void {
  const inFlight = { reads: 0, writes: 0 };
  addGuards(app, [forbidCaching, refuseNativeClients, boundPipelining()]);
  app.addHook("onRequest", async (request, reply) => {
    const { method, headers, url } = request;
    reply.header("x-content-type-options", "nosniff");
    if (request.is404)
      throw new Refusal(
        501,
        `Epoxy serves only Consul's KV, session and transaction API, not ${method} ${quoteStart(url.split("?")[0] ?? "")}`,
      );
    const { scope } = request.routeOptions.config;
    if (scope === undefined) return;
    const kind = method === "GET" || method === "HEAD" ? "reads" : "writes";
    // A renewal is never shed, or one client's load could end the sessions of others.
    const isRenewal = request.routeOptions.url === "/v1/session/renew/*";
    if (
      !isRenewal &&
      inFlight[kind] >= IN_FLIGHT_MAX[kind] + (kind === "reads" ? queries.blocked() : 0)
    )
      throw new Refusal(
        429,
        `This gateway has ${IN_FLIGHT_MAX[kind]} ${kind} in flight: retry later`,
      );
    inFlight[kind]++;
    onEnd(reply, () => inFlight[kind]--);
    // Consul ignores the content type, and Fastify would refuse a malformed one.
    delete headers["content-type"];
    const parameters = parametersOf(request);
    // A token lookup that times out must not delay the failure of a linearizable read
    // (spec/CONSUL.md step 10a).
    const isLinearizable =
      kind === "reads" && /^\/v1\/(kv|session)/.test(url) && !parameters.has("stale");
    const lookUp = () => authenticate(request, reply);
    request.permissions = await (isLinearizable ? epoxy.quorum.failFast(lookUp) : lookUp());
    checkScope(request.permissions, scope);
    checkDatacenter(parameters, datacenter);
    checkTenancy("namespace", parameters.get("ns") || headers["x-consul-namespace"]);
    checkTenancy("namespace", parameters.get("namespace"));
    checkTenancy("partition", parameters.get("partition") || headers["x-consul-partition"]);
    checkTenancy("partition", parameters.get("ap"));
  });
}
