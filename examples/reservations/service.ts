/**
 * Actors that exist once in the world. The first request for a key creates its actor in the
 * datacenter that gets the request. All other requests for the key are passed on to that
 * datacenter. Epoxy decides which request was first. The services share nothing else.
 */
import { createServer, type IncomingMessage, type Server } from "node:http";
import { type Client, RequestError, text } from "../../epoxy-client/src/client.ts";
import { addCalls } from "./database.ts";
import type { Found, Host } from "./host.ts";

export type ServiceOptions = {
  /** The host of this datacenter. Its name is that of the datacenter in `datacenters`. */
  readonly host: Host;
  /** The URLs of the services, by the name of their datacenter. */
  readonly datacenters: Readonly<Record<string, string>>;
  /** A client whose first endpoint is the Epoxy datacenter beside this service. */
  readonly epoxy: Client;
  readonly databaseUrl: string;
};

type Reply = { readonly status: number; readonly body: object };

const bodyBytesMax = 4_096;
const forwardMs = 10_000;
/**
 * A request may be routed to an owner that lost its key at most this long ago. That owner does not
 * serve it.
 */
const routeMaxAgeMs = 1_000;
/** A request is passed on once. */
const FORWARDED = "reservations-forwarded-by";

/**
 * `PUT /actors/KEY` returns the key's actor, and creates it here if there is none.
 * `POST /actors/KEY` calls the actor, wherever it is. `GET /actors/KEY` says where it is, and
 * `DELETE /actors/KEY` stops it. The response names the datacenter, or is 404 if the key has no
 * actor.
 */
export function createService({ host, datacenters, epoxy, databaseUrl }: ServiceOptions): Server {
  const { name } = host;

  async function handle(request: IncomingMessage, key: string): Promise<Reply> {
    const reserved = `actor/${key}`;
    const found = await locate(reserved, request.method === "PUT");
    if (found === null)
      return { status: 404, body: { error: `no datacenter has an actor for ${key}` } };
    const { owner, actor, isNew } = found;
    if (actor === undefined) return forward(request, owner);
    // The process can pause just after it has checked the lease, so the database checks the token.
    // Even a request that adds nothing makes the database refuse all former owners from then on.
    const { group, token } = actor;
    const add = request.method === "POST" ? 1 : 0;
    const calls = group.lease.isValid() ? await addCalls(databaseUrl, key, token, add) : null;
    if (calls === null || request.method === "DELETE") await host.stop(reserved, actor);
    if (calls === null)
      return { status: 503, body: { error: `${name} no longer owns ${key}: retry` } };
    return { status: isNew ? 201 : 200, body: { key, datacenter: name, token, calls } };
  }

  async function locate(key: string, mayCreate: boolean): Promise<Found | null> {
    if (mayCreate || host.isRunning(key)) return host.find(key, mayCreate);
    // The bounded read needs no round trip, but may miss an actor that was just created or stopped.
    // So it only routes to other datacenters, and `find` decides the rest by a linearizable read.
    const owner = await epoxy.getReservation(key, { maxAgeMs: routeMaxAgeMs });
    return owner === null || owner === name ? host.find(key, false) : { owner: text(owner) };
  }

  async function forward(request: IncomingMessage, owner: string): Promise<Reply> {
    const url = datacenters[owner];
    if (url === undefined)
      return {
        status: 502,
        body: { error: `the actor is in ${owner}, which \`datacenters\` of ${name} does not have` },
      };
    if (request.headers[FORWARDED] !== undefined)
      return {
        status: 503,
        body: { error: `the actor has just moved from ${name} to ${owner}: retry` },
      };
    try {
      const response = await fetch(`${url}${request.url}`, {
        method: request.method ?? "GET",
        headers: { [FORWARDED]: name },
        signal: AbortSignal.timeout(forwardMs),
      });
      return { status: response.status, body: (await response.json()) as object };
    } catch (error) {
      return {
        status: 502,
        body: { error: `the owner, ${owner}, does not respond: ${(error as Error).message}` },
      };
    }
  }

  return createServer(async (request, response) => {
    const { status, body } = await respond(request, handle);
    response.writeHead(status, { "content-type": "application/json" });
    response.end(`${JSON.stringify(body)}\n`);
  });
}

async function respond(
  request: IncomingMessage,
  handle: (request: IncomingMessage, key: string) => Promise<Reply>,
): Promise<Reply> {
  const key = /^\/actors\/([^/?]{1,200})$/.exec(request.url ?? "")?.[1];
  if (key === undefined || !["GET", "PUT", "POST", "DELETE"].includes(request.method ?? "")) {
    return { status: 404, body: { error: "PUT, POST, GET or DELETE /actors/KEY" } };
  }
  if (Number(request.headers["content-length"] ?? 0) > bodyBytesMax)
    return { status: 413, body: { error: "too large" } };
  request.resume();
  try {
    return await handle(request, key);
  } catch (error) {
    if (!(error instanceof RequestError))
      return { status: 500, body: { error: (error as Error).message } };
    // This is also the response if the outcome is unknown. A retry of the request names the owner.
    return { status: 503, body: { error: error.message, outcome: error.outcome } };
  }
}
