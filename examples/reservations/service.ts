/**
 * Actors that exist once in the world. The first request for a key creates its actor in the
 * datacenter that gets the request. All other requests for the key are passed on to that
 * datacenter. Epoxy decides which request was first. The services share nothing else.
 */
import { createServer, type IncomingMessage, type Server } from "node:http";
import {
  type Client,
  type LeaseHandle,
  RequestError,
  type WireBytes,
} from "../../epoxy-client/src/client.ts";

export type ServiceOptions = {
  /**
   * The name of this datacenter, as it is in the `datacenters` of every service. It is also the
   * value under the keys of its actors.
   */
  readonly name: string;
  /** The URLs of the services, by the name of their datacenter. */
  readonly datacenters: Readonly<Record<string, string>>;
  /** A client whose first endpoint is the Epoxy datacenter beside this service. */
  readonly epoxy: Client;
  /**
   * The lease of this service's actor keys. Once it is lost, the process must exit, because its
   * actors may be elsewhere.
   */
  readonly lease: LeaseHandle;
};

/**
 * The state of an actor, which only its owner has, and which ends with the owner's process. Here it
 * is the number of calls.
 */
type Actor = { calls: number };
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
 * `POST /actors/KEY` calls the actor, wherever it is. `GET /actors/KEY` says where it is. The
 * response names the datacenter, or is 404 if the key has no actor.
 */
export function createService({ name, datacenters, epoxy, lease }: ServiceOptions): Server {
  const actors = new Map<string, Actor>();

  async function handle(request: IncomingMessage, key: string): Promise<Reply> {
    // While the lease is valid, no other service gets the key, so a local actor needs no request to
    // Epoxy.
    const owner = actors.has(key) ? name : await ownerOf(request.method ?? "", key);
    if (owner === null)
      return { status: 404, body: { error: `no datacenter has an actor for ${key}` } };
    if (owner !== name) return forward(request, String(owner));
    if (!lease.isValid())
      return {
        status: 503,
        body: { error: `${name} has lost its lease: the actor may be elsewhere by now` },
      };
    const isNew = !actors.has(key);
    const actor = actors.get(key) ?? { calls: 0 };
    actors.set(key, actor);
    if (request.method === "POST") actor.calls++;
    return { status: isNew ? 201 : 200, body: { key, datacenter: name, ...actor } };
  }

  async function ownerOf(method: string, key: string): Promise<WireBytes | null> {
    const owner = method === "PUT" ? name : await lookUp(`actor/${key}`);
    // An earlier process of this service may have left the key. It moves to the present lease.
    return owner === name ? (await epoxy.reserve(`actor/${key}`, name, { lease })).owner : owner;
  }

  async function lookUp(key: string): Promise<WireBytes | null> {
    // The bounded read needs no round trip, but may miss an actor that was just created. So a 404
    // takes a linearizable read.
    return (
      (await epoxy.getReservation(key, { maxAgeMs: routeMaxAgeMs })) ??
      (await epoxy.get(key))?.value ??
      null
    );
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
  if (key === undefined || !["GET", "PUT", "POST"].includes(request.method ?? "")) {
    return { status: 404, body: { error: "PUT, POST or GET /actors/KEY" } };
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
