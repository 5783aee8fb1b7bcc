/** What all routes of Consul's API share: their dependencies, parameters and responses. */
import type { FastifyReply, FastifyRequest } from "fastify";
import { stringify } from "lossless-json";
import { hasPermission, type TokenPermissions } from "../../server/access/tokens.ts";
import type { Changes } from "../cluster/changes.ts";
import type { Epoxy } from "../cluster/epoxy.ts";
import type { Queries, Query } from "../cluster/queries.ts";
import type { Reads } from "../cluster/reads.ts";
import type { Sessions } from "../cluster/sessions.ts";
import { durationMsOf, uint64Of } from "../rules/fields.ts";
import { quoteStart, Refusal } from "../rules/refusal.ts";

const WAIT_MS = { usual: 300_000, max: 600_000 };

export type RouteDeps = Reads & {
  readonly epoxy: Epoxy;
  readonly changes: Changes;
  readonly queries: Queries;
  readonly sessions: Sessions;
  /** The names that the gateway reports, as an agent would. */
  readonly datacenter: string;
  readonly node: string;
  /** @throws Refusal */
  authenticate(request: FastifyRequest, reply: FastifyReply): Promise<TokenPermissions>;
};

export function parametersOf({ url }: Pick<FastifyRequest, "url">): URLSearchParams {
  const at = url.indexOf("?");
  return new URLSearchParams(at < 0 ? "" : url.slice(at));
}

/** The decoded part of the path that the route's `*` matches. */
export function restOf({ params }: Pick<FastifyRequest, "params">): string {
  return (params as { readonly "*"?: string })["*"] ?? "";
}

/**
 * Consul's datacenters have separate keys, so ignoring the name would merge key spaces.
 * @throws Refusal
 */
export function checkDatacenter(parameters: URLSearchParams, datacenter: string): void {
  if (["dc", "datacenter"].some((name) => (parameters.get(name) || datacenter) !== datacenter))
    throw new Refusal(
      500,
      `No path to datacenter: all regions share the keys of ${quoteStart(datacenter)}, so leave dc out or set --datacenter`,
    );
}

export function bodyOf({ body }: FastifyRequest): Uint8Array {
  return body instanceof Uint8Array ? body : new Uint8Array();
}

/**
 * Calls `then` once, when the response is sent or the client has left. A pipelined response does
 * not report the latter itself.
 */
export function onEnd({ raw, request: { socket } }: FastifyReply, then: () => void): void {
  let isEnded = false;
  const end = () => {
    socket.off("close", end);
    if (!isEnded) then();
    isEnded = true;
  };
  if (socket.destroyed || raw.destroyed) end();
  else for (const source of [raw, socket.setMaxListeners(0)]) source.once("close", end);
}

/** A client that reads slowly keeps its response in memory. @throws Refusal */
export function reserveUntilSent(
  { epoxy }: RouteDeps,
  reply: FastifyReply,
  data: object,
  bytes: number,
): void {
  const reservation = epoxy.reserve();
  onEnd(reply, reservation.release);
  reservation.add(data, bytes);
}

export function encodeJson(value: unknown): Uint8Array {
  return Buffer.from(stringify(value) ?? "");
}

export function sendJson(reply: FastifyReply, value: unknown): FastifyReply {
  return reply.type("application/json").send(encodeJson(value));
}

/** Consul's clients require these headers on every read, including a 404. */
export function withQueryHeaders(
  { changes, epoxy }: RouteDeps,
  reply: FastifyReply,
  isStale: boolean,
): FastifyReply {
  // The watch alone does not show a lost quorum: it is also not fresh just after the gateway
  // starts.
  const [hasQuorum, lastContactMs] = isStale
    ? [changes.isFresh() || !epoxy.quorum.isSuspected(), changes.ageMs()]
    : [true, 0];
  // Fastify would write the names in lower case, and shell scripts match them as Consul spells
  // them.
  reply.raw
    .setHeader("X-Consul-KnownLeader", `${hasQuorum}`)
    .setHeader("X-Consul-LastContact", lastContactMs);
  return reply;
}

/** Responds with the result of a query, after waiting for a change if the request has an index. */
export async function serveQuery(
  deps: RouteDeps,
  reply: FastifyReply,
  query: Query,
  type = "application/json",
): Promise<FastifyReply> {
  const { request } = reply;
  const parameters = parametersOf(request);
  const isStale = parameters.has("stale");
  if (isStale && parameters.has("consistent"))
    throw new Refusal(400, "Cannot specify ?stale with ?consistent: give one of them");
  const given = Number(uint64Of(parameters.get("index") || null, "index"));
  const waitMs = Math.min(
    durationMsOf(parameters.get("wait") ?? "", "wait time") || WAIT_MS.usual,
    WAIT_MS.max,
  );
  const left = new AbortController();
  onEnd(reply, () => left.abort("closed"));
  const { index, body } = await deps.queries.run(query, {
    isStale,
    index: given,
    waitMs,
    signal: left.signal,
  });
  if (given !== 0) await checkTokenAgain(deps, reply);
  if (body !== null) reserveUntilSent(deps, reply, body, body.length);
  withQueryHeaders(deps, reply, isStale).raw.setHeader("X-Consul-Index", index);
  return body === null ? reply.code(404).send() : reply.type(type).send(body);
}

/** The token may have expired, or been revoked or narrowed, during the wait. @throws Refusal */
async function checkTokenAgain(deps: RouteDeps, reply: FastifyReply): Promise<void> {
  const before = reply.request.permissions;
  const now = await deps.authenticate(reply.request, reply).catch((error: unknown) => {
    // The caller may have the next JWT by now, but a lock's holder retries only after a 500.
    if (error instanceof Refusal && before[0]?.subject !== undefined) return [];
    throw error;
  });
  if (!before.every(({ prefix = "" }) => hasPermission(now, "read", prefix)))
    throw new Refusal(
      500,
      "The token expired or lost permissions while the query was blocked: retry the request",
    );
}
